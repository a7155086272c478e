# A Go service with an embedded Stint node, such as examples/guide or examples/service:
#   stint keygen --out stint.keys
#   nomad var put nomad/jobs/api stint_keys=@stint.keys
#   nomad job run -var command=/opt/api/v1/service -var proxies=NETWORKS api.nomad.hcl
# NETWORKS are those of your load balancer, such as 10.0.0.0/8, or none if clients connect directly.
# The clients need the raw_exec driver, and must resolve *.consul through Consul's DNS.
#
# If your service is already deployed, those commands would replace its job and the other items of its variable.
# Add stint_keys to those items. To your job, add only the port gossip, the service api-peers, the STINT_ variables,
# the template, the canary and the deadlines, shutdown_delay and kill_timeout.
# If your program reads TRUSTED_PROXIES, set it to the networks of your own proxies.

variable "command" {
  description = "The path of the service's binary on the clients"
  type        = string
}

variable "proxies" {
  description = "The networks of your load balancer, such as 10.0.0.0/8, or none if clients connect directly"
  type        = string
}

variable "replicas" {
  type    = number
  default = 3
}

job "api" {
  group "api" {
    count = var.replicas

    update {
      # Without a canary, Nomad stops an old allocation first, and a single replica loses its counts.
      canary       = 1
      auto_promote = true
      auto_revert  = true
      max_parallel = 1

      # Node.Ready normally takes a second, but up to 10 minutes for a slow copy.
      healthy_deadline  = "11m"
      progress_deadline = "12m"
    }

    migrate {
      healthy_deadline = "11m"
    }

    network {
      port "http" {}
      port "internal" {}
      port "gossip" {}
    }

    service {
      name = "api"
      port = "http"

      check {
        type     = "http"
        path     = "/readyz"
        interval = "2s"
        timeout  = "2s"
      }
    }

    # Discovery needs its own service, because SRV records carry the service's port. It has no
    # check, so that allocations that start together find each other.
    service {
      name = "api-peers"
      port = "gossip"
    }

    # Keep serving until traffic has moved away.
    shutdown_delay = "5s"

    task "api" {
      driver = "raw_exec"

      config {
        command = var.command
        args    = ["-http", ":${NOMAD_PORT_http}"] # for examples/service
      }

      env {
        # For examples/guide
        ADDR          = ":${NOMAD_PORT_http}"
        INTERNAL_ADDR = ":${NOMAD_PORT_internal}"

        TRUSTED_PROXIES = var.proxies

        # A restarted task keeps its allocation's ID, so its peers free what they kept for the crashed process.
        # Do not use the allocation's name or index, which a canary shares with a running allocation.
        STINT_NAME = "${NOMAD_ALLOC_ID}"

        STINT_GOSSIP    = ":${NOMAD_PORT_gossip}"
        STINT_ADVERTISE = "${NOMAD_ADDR_gossip}"
        STINT_JOIN      = "dnssrv+api-peers.service.consul"
        STINT_KEY_FILE  = "${NOMAD_SECRETS_DIR}/stint.keys"
        GOMEMLIMIT      = "200MiB" # about 80% of the memory below
      }

      template {
        data        = "{{ with nomadVar \"nomad/jobs/api\" }}{{ .stint_keys }}{{ end }}"
        destination = "secrets/stint.keys"
        perms       = "600"
        change_mode = "noop" # the default would restart all allocations at once
      }

      resources {
        cpu    = 200
        memory = 256
      }

      # Must cover the service's shutdown, which takes up to 50 s in examples/service. Raise the
      # clients' max_kill_timeout too: by default, it caps this at 30 s.
      kill_timeout = "60s"
    }
  }
}
