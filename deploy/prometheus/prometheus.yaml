# Scrapes every node of a cluster and evaluates alerts.yaml.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  - job_name: stint
    # Each node serves /metrics on its HTTP port. On Kubernetes, discover the nodes through the
    # headless service in deploy/kubernetes:
    #   dns_sd_configs:
    #     - names: [stint-gossip.stint.svc]
    #       type: A
    #       port: 8080
    static_configs:
      - targets: ["127.0.0.1:8080"]
