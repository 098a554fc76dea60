# Scrapes the cluster that "mesozoo up" starts by default.
global: { scrape_interval: 15s, evaluation_interval: 15s }
rule_files: [alerts.yml]
scrape_configs:
  - job_name: mesozoo
    # For targets on other hosts (docs/operations/certificates.md):
    # scheme: https
    # tls_config: { ca_file: /var/lib/mesozoo/tls/agents-ca.pem }
    static_configs:
      - targets: ["127.0.0.1:8181", "127.0.0.1:8182", "127.0.0.1:8183"] # coords
      - targets: ["127.0.0.1:5050", "127.0.0.1:5150"] # masters
      - targets: ["127.0.0.1:5051", "127.0.0.1:5151", "127.0.0.1:5251"] # agents
