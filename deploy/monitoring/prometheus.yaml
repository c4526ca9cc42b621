# A configuration for Prometheus: scrapes nodes and lookup daemons, and loads the alerts.
#
#     prometheus --config.file=deploy/monitoring/prometheus.yaml
#
# The docs explain it: docs/guides/monitoring.md. On Kubernetes, the Helm chart has a PodMonitor instead.
global:
  scrape_interval: 15s # at most 30 s, or Prometheus can miss a lost node
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # Each node: its monitoring port (http).
  - job_name: natter-node
    static_configs:
      - targets: ["127.0.0.1:8222"]

  # Each lookup daemon: its HTTP port. If it has users, authenticate as a viewer.
  - job_name: natter-lookupd
    # authorization: { credentials_file: /run/secrets/metrics-token }
    static_configs:
      - targets: ["127.0.0.1:4161"]

# Where to send alerts:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]
