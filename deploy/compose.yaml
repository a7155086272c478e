# A three-node cluster, and Prometheus with the alert rules:
#   docker compose -f deploy/compose.yaml up
#   curl -d '{"limit":"api","key":"u1"}' localhost:8081/v1/take
# The nodes listen on ports 8081 to 8083, and Prometheus on 9090.
name: stint

x-node: &node
  # No image name: concurrent builds of one name can fail. The nodes share the build cache.
  build:
    context: ..
    dockerfile: deploy/docker/Dockerfile
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]

services:
  n1:
    <<: *node
    command: [serve, --name, n1, --http, "0.0.0.0:8080", --gossip, "0.0.0.0:7946", --join, "n1:7946", --join, "n2:7946", --join, "n3:7946", --limit, api=100/s, --linger, 2s, --log, json]
    ports: ["127.0.0.1:8081:8080"]
  n2:
    <<: *node
    command: [serve, --name, n2, --http, "0.0.0.0:8080", --gossip, "0.0.0.0:7946", --join, "n1:7946", --join, "n2:7946", --join, "n3:7946", --limit, api=100/s, --linger, 2s, --log, json]
    ports: ["127.0.0.1:8082:8080"]
  n3:
    <<: *node
    command: [serve, --name, n3, --http, "0.0.0.0:8080", --gossip, "0.0.0.0:7946", --join, "n1:7946", --join, "n2:7946", --join, "n3:7946", --limit, api=100/s, --linger, 2s, --log, json]
    ports: ["127.0.0.1:8083:8080"]

  prometheus:
    image: prom/prometheus
    restart: unless-stopped
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
    volumes: ["./prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro"]
    ports: ["127.0.0.1:9090:9090"]

configs:
  prometheus:
    content: |
      global: {scrape_interval: 5s, evaluation_interval: 5s}
      rule_files: [alerts.yaml]
      scrape_configs:
        - job_name: stint
          static_configs: [{targets: ["n1:8080", "n2:8080", "n3:8080"]}]
