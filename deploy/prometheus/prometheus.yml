# Scrapes three nodes that were started with --http-port 9101, and loads the alerts.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - kvcluster.rules.yml

scrape_configs:
  - job_name: kvcluster
    # For nodes with TLS, copy these files from the client directory of `kvcluster init`:
    # scheme: https
    # tls_config: {ca_file: ca.pem, cert_file: client.pem, key_file: client.key}
    static_configs:
      - targets: ["10.0.0.1:9101", "10.0.0.2:9101", "10.0.0.3:9101"]
  # Proxies that were started with --status HOST:8404. Delete this job if you have none.
  - job_name: kvcluster-proxy
    static_configs:
      - targets: ["10.0.0.4:8404"]
