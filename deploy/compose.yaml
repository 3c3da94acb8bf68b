# A cluster on one machine, as it would be on many: three zones with two storage nodes each, three auto-admins, two
# routers behind a load balancer, Prometheus and Alertmanager; Grafana with --profile dashboards.
#
#   docker compose -f deploy/compose.yaml up --build --wait         then talk to http://127.0.0.1:8000
#   docker compose -f deploy/compose.yaml up -d --scale storagenode-a=3 --no-recreate
#
# docs/running/install.md says more. Data is in named volumes: `down` keeps them, `down --volumes` does not.
name: trizone

x-service: &service
  image: ${TRIZONE_IMAGE:-trizone:latest}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A clean stop hands leaders over and flushes; it takes a few seconds at the most.
  stop_grace_period: 20s
  networks: [cluster]
  depends_on:
    init: { condition: service_completed_successfully }
  logging: &logging
    driver: json-file
    options: { max-size: 20m, max-file: "3" }

x-environment: &environment
  TRIZONE_AUTO_ADMINS: auto-admin-1:7000,auto-admin-2:7000,auto-admin-3:7000
  TRIZONE_LOG_LEVEL: ${TRIZONE_LOG_LEVEL:-info}

x-auto-admin: &auto-admin
  <<: *service
  command: [autoadmin, --config, /cluster/cluster.toml]

x-node: &node
  <<: *service
  command: [storagenode, --config, /cluster/cluster.toml]
  deploy: { replicas: 2 }

services:
  # Makes, once, the cluster's id and join token, and a first user:
  #   docker compose -f deploy/compose.yaml exec router cat /cluster/admin.toml
  init:
    build: { context: .., dockerfile: deploy/Dockerfile }
    image: ${TRIZONE_IMAGE:-trizone:latest}
    restart: "no"
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    network_mode: none
    healthcheck: { disable: true }
    command: [cluster, init, --keep, --admin, --file, /cluster/cluster.toml, --region, "${TRIZONE_REGION:-us-east-1}"]
    volumes: ["cluster:/cluster"]

  auto-admin-1:
    <<: *auto-admin
    hostname: auto-admin-1
    environment:
      TRIZONE_DATA: /data/auto-admin
      TRIZONE_ARCHIVE: file:///archive
      TRIZONE_LISTEN: auto-admin-1:7000
      TRIZONE_PEERS: auto-admin-2:7000,auto-admin-3:7000
    volumes: ["cluster:/cluster:ro", "auto-admin-1:/data", "archive:/archive"]
  auto-admin-2:
    <<: *auto-admin
    hostname: auto-admin-2
    environment:
      TRIZONE_DATA: /data/auto-admin
      TRIZONE_ARCHIVE: file:///archive
      TRIZONE_LISTEN: auto-admin-2:7000
      TRIZONE_PEERS: auto-admin-1:7000,auto-admin-3:7000
    volumes: ["cluster:/cluster:ro", "auto-admin-2:/data", "archive:/archive"]
  auto-admin-3:
    <<: *auto-admin
    hostname: auto-admin-3
    environment:
      TRIZONE_DATA: /data/auto-admin
      TRIZONE_ARCHIVE: file:///archive
      TRIZONE_LISTEN: auto-admin-3:7000
      TRIZONE_PEERS: auto-admin-1:7000,auto-admin-2:7000
    volumes: ["cluster:/cluster:ro", "auto-admin-3:/data", "archive:/archive"]

  # The nodes of a zone share its volume, each in a numbered folder of its own: so `--scale` adds nodes.
  storagenode-a:
    <<: *node
    environment: &node-environment
      <<: *environment
      TRIZONE_ZONE: zone-a
      TRIZONE_NAME: zone-a
      TRIZONE_DATA: /data
      TRIZONE_DATA_SLOTS: "true"
      TRIZONE_LISTEN: 0.0.0.0:7000
    volumes: ["cluster:/cluster:ro", "zone-a:/data"]
  storagenode-b:
    <<: *node
    environment: { <<: *node-environment, TRIZONE_ZONE: zone-b, TRIZONE_NAME: zone-b }
    volumes: ["cluster:/cluster:ro", "zone-b:/data"]
  storagenode-c:
    <<: *node
    environment: { <<: *node-environment, TRIZONE_ZONE: zone-c, TRIZONE_NAME: zone-c }
    volumes: ["cluster:/cluster:ro", "zone-c:/data"]

  router:
    <<: *service
    command: [router, --config, /cluster/cluster.toml]
    deploy: { replicas: 2 }
    environment:
      <<: *environment
      TRIZONE_LISTEN: 0.0.0.0:8000
      TRIZONE_SEEDS: storagenode-a:7000,storagenode-b:7000,storagenode-c:7000
      TRIZONE_AUTH: ${TRIZONE_AUTH:-enforce}
      TRIZONE_CREDENTIALS_FILE: /cluster/admin.toml
      TRIZONE_KEY_FILE: /cluster/access-keys.key
      TRIZONE_ARCHIVE: file:///archive
    # Imports sort their rows in /tmp.
    volumes: ["cluster:/cluster:ro", "archive:/archive", "/tmp"]

  haproxy:
    image: haproxy:2.8
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    networks: [cluster]
    # The loopback address only: give clients of other machines HTTPS first (docs/running/security.md).
    ports: ["${TRIZONE_PUBLISH:-127.0.0.1:8000}:8000"]
    volumes: ["./haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    logging: *logging

  prometheus:
    image: prom/prometheus:v2.55.1
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=15d
      - --enable-feature=expand-external-labels
    environment: { RUNBOOK_URL: "${RUNBOOK_URL:-http://127.0.0.1:8900/using/alerts.html}" }
    networks: [cluster]
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./prometheus:/etc/prometheus:ro", "prometheus:/prometheus"]
    logging: *logging

  alertmanager:
    image: prom/alertmanager:v0.27.0
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    command: [--config.file=/etc/alertmanager/alertmanager.yml, --storage.path=/alertmanager, --cluster.listen-address=]
    networks: [cluster]
    ports: ["127.0.0.1:9093:9093"]
    volumes: ["./alertmanager:/etc/alertmanager:ro", "alertmanager:/alertmanager"]
    logging: *logging

  grafana:
    profiles: [dashboards]
    image: grafana/grafana:11.3.0
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Grafana would replace an empty password with "admin", so it gets one that nobody knows.
    entrypoint:
      - sh
      - -c
      - GF_SECURITY_ADMIN_PASSWORD="$${GF_SECURITY_ADMIN_PASSWORD:-$$(head -c 24 /dev/urandom | base64)}" exec /run.sh
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-}
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    networks: [cluster]
    ports: ["127.0.0.1:3000:3000"]
    tmpfs: [/tmp, /var/log/grafana]
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana:/etc/trizone/dashboards:ro
      - grafana:/var/lib/grafana
    logging: *logging

networks:
  cluster: {}

volumes:
  cluster: {}
  archive: {}
  auto-admin-1: {}
  auto-admin-2: {}
  auto-admin-3: {}
  zone-a: {}
  zone-b: {}
  zone-c: {}
  prometheus: {}
  alertmanager: {}
  grafana: {}
