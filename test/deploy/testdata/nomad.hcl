# The agent of TestPlatforms. Run it only in that test's network namespace.
bind_addr            = "10.77.0.1"
disable_update_check = true

server {
  enabled          = true
  bootstrap_expect = 1
  heartbeat_grace  = "5m"
}

client {
  enabled           = true
  servers           = ["10.77.0.1:4647"]
  network_interface = "br0"
  cpu_total_compute = 20000

  # The env_ fingerprinters would query cloud metadata addresses, and the Docker driver its socket.
  options = {
    "fingerprint.denylist"  = "env_aws,env_gce,env_azure,env_digitalocean,vault,cgroup,bridge,cni,plugins_cni"
    "fingerprint.allowlist" = "arch,consul,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist"      = "raw_exec"
  }
}

plugin "raw_exec" {
  config {
    enabled    = true
    no_cgroups = true
  }
}

consul {
  address          = "10.77.0.1:8500"
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}
