# The agent of TestPlatforms. Run it only in that test's network namespace.
server               = true
bootstrap_expect     = 1
bind_addr            = "10.77.0.1"
client_addr          = "10.77.0.1"
disable_update_check = true
recursors            = []

ports {
  dns      = 53
  serf_wan = -1
}
