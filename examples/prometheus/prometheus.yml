# Scrapes a whole Skein cluster through one manager. See docs/operate/metrics.md.
#
#   skein token create prometheus --role viewer -q > skein-token
#   prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [rules.yml]

scrape_configs:
  - job_name: skein
    authorization: { type: Bearer, credentials_file: skein-token }
    http_sd_configs:
      # List one manager only: each lists all targets.
      - url: http://127.0.0.1:7950/sd
        refresh_interval: 15s
        # Prometheus 2.34 has no default type here.
        authorization: { type: Bearer, credentials_file: skein-token }
    metric_relabel_configs:
      # A task must not report series in Skein's name.
      - source_labels: [skein_target, __name__]
        regex: task;skein_.*
        action: drop
