# Prometheus for the installation on several servers in docs/running/by-hand.md. Copy trizone.rules.yml beside this file.
# Keep the job names: the rules and dashboards use them. Add the targets of further regions to the same jobs.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
  external_labels:
    runbook: https://docs.example.com/using/alerts.html # where you publish `make docs`

rule_files: [trizone.rules.yml]

alerting:
  alert_relabel_configs: [{ action: labeldrop, regex: runbook }]
  alertmanagers:
    - static_configs: [{ targets: ["localhost:9093"] }]

scrape_configs:
  - job_name: storagenode
    static_configs:
      - targets: ["node-1.example.com:9100", "node-2.example.com:9100", "node-3.example.com:9100"]
      - targets: ["node-4.example.com:9100", "node-5.example.com:9100", "node-6.example.com:9100"]
  - job_name: autoadmin
    static_configs:
      - targets: ["admin-1.example.com:9101", "admin-2.example.com:9101", "admin-3.example.com:9101"]
  - job_name: router
    static_configs:
      - targets: ["admin-1.example.com:9102", "admin-2.example.com:9102", "admin-3.example.com:9102"]
  - job_name: replicator # only with several regions
    static_configs:
      - targets: []
  - job_name: cache # only with a cache for DAX clients
    static_configs:
      - targets: []
