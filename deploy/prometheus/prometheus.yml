# Processes are found by the names of their services; every one has /metrics on port 9090.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
  external_labels:
    runbook: ${RUNBOOK_URL} # compose.yaml sets it

rule_files: ["*rules*.yml"]

alerting:
  alert_relabel_configs: [{ action: labeldrop, regex: runbook }]
  alertmanagers:
    - static_configs: [{ targets: ["alertmanager:9093"] }]

scrape_configs:
  - job_name: router
    dns_sd_configs: [{ names: [router], type: A, port: 9090, refresh_interval: 5s }]
  - job_name: storagenode
    dns_sd_configs:
      - { names: [storagenode-a, storagenode-b, storagenode-c], type: A, port: 9090, refresh_interval: 5s }
  - job_name: autoadmin
    dns_sd_configs:
      - { names: [auto-admin-1, auto-admin-2, auto-admin-3], type: A, port: 9090, refresh_interval: 5s }
  - job_name: prometheus
    static_configs: [{ targets: ["localhost:9090"] }]
