# Three regions on one machine, each a whole small cluster with an id, a network and data of its own, joined by their
# replicators: what is needed to try global tables of both consistency modes.
#
#   docker compose -f deploy/compose.regions.yaml up --build --wait
#
# Then talk to us-east-1 at http://127.0.0.1:8001, to eu-central-1 at port 8002 and to ap-northeast-1 at port 8003. The
# replicators share a secret: that of REGIONS_TOKEN (at least 16 characters), or one that the first start draws.
name: trizone-regions

x-service: &service
  image: ${TRIZONE_IMAGE:-trizone:latest}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 20s
  logging: { driver: json-file, options: { max-size: 20m, max-file: "3" } }

x-init: &init
  <<: *service
  restart: "no"
  network_mode: none
  healthcheck: { disable: true }

x-regions: &regions us-east-1,eu-central-1,ap-northeast-1

x-us: &us
  <<: *service
  networks: [us]
  depends_on: { us-init: { condition: service_completed_successfully } }
x-us-environment: &us-environment
  TRIZONE_AUTO_ADMINS: us-auto-admin:7000
  TRIZONE_LISTEN: 0.0.0.0:7000
  TRIZONE_DATA: /data
  TRIZONE_DATA_SLOTS: "true"
x-eu: &eu
  <<: *service
  networks: [eu]
  depends_on: { eu-init: { condition: service_completed_successfully } }
x-eu-environment: &eu-environment
  TRIZONE_AUTO_ADMINS: eu-auto-admin:7000
  TRIZONE_LISTEN: 0.0.0.0:7000
  TRIZONE_DATA: /data
  TRIZONE_DATA_SLOTS: "true"
x-ap: &ap
  <<: *service
  networks: [ap]
  depends_on: { ap-init: { condition: service_completed_successfully } }
x-ap-environment: &ap-environment
  TRIZONE_AUTO_ADMINS: ap-auto-admin:7000
  TRIZONE_LISTEN: 0.0.0.0:7000
  TRIZONE_DATA: /data
  TRIZONE_DATA_SLOTS: "true"

services:
  regions-secret:
    <<: *init
    environment: { REGIONS_TOKEN: "${REGIONS_TOKEN:-}" }
    working_dir: /cluster
    entrypoint: [python3, -c]
    command:
      - |
        import json, os, pathlib, secrets
        from trizone.operator_tools.servers.cluster_secrets import write_private

        file, given = pathlib.Path("regions.toml"), os.environ["REGIONS_TOKEN"]
        if given or not file.exists():
            token = json.dumps(given or secrets.token_hex(32), ensure_ascii=False)
            write_private(file, f"regions_token = {token}".encode())
    # The image has that folder, so a new volume there belongs to its user.
    volumes: ["regions:/cluster"]

  us-init:
    <<: *init
    build: { context: .., dockerfile: deploy/Dockerfile }
    command: [cluster, init, --keep, --admin, --file, /cluster/cluster.toml, --region, us-east-1]
    volumes: ["us-cluster:/cluster"]
  us-auto-admin:
    <<: *us
    hostname: us-auto-admin
    command: [autoadmin, --config, /cluster/cluster.toml]
    environment: { TRIZONE_LISTEN: "us-auto-admin:7000", TRIZONE_DATA: /data/auto-admin, TRIZONE_ARCHIVE: "file:///archive" }
    volumes: ["us-cluster:/cluster:ro", "us-auto-admin:/data", "us-archive:/archive"]
  us-node-a: &us-node
    <<: *us
    command: [storagenode, --config, /cluster/cluster.toml]
    environment: { <<: *us-environment, TRIZONE_ZONE: us-east-1a, TRIZONE_NAME: us-east-1a }
    volumes: ["us-cluster:/cluster:ro", "us-zone-a:/data"]
  us-node-b:
    <<: *us-node
    environment: { <<: *us-environment, TRIZONE_ZONE: us-east-1b, TRIZONE_NAME: us-east-1b }
    volumes: ["us-cluster:/cluster:ro", "us-zone-b:/data"]
  us-node-c:
    <<: *us-node
    environment: { <<: *us-environment, TRIZONE_ZONE: us-east-1c, TRIZONE_NAME: us-east-1c }
    volumes: ["us-cluster:/cluster:ro", "us-zone-c:/data"]
  us-router:
    <<: *us
    command: [router, --config, /cluster/cluster.toml]
    environment:
      TRIZONE_AUTO_ADMINS: us-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:8000
      TRIZONE_REGIONS: *regions
      TRIZONE_REPLICATORS: us-replicator:7100
      TRIZONE_AUTH: enforce
      TRIZONE_CREDENTIALS_FILE: /cluster/admin.toml
      TRIZONE_KEY_FILE: /cluster/access-keys.key
      TRIZONE_ARCHIVE: file:///archive
    ports: ["127.0.0.1:8001:8000"]
    volumes: ["us-cluster:/cluster:ro", "us-archive:/archive"]
  us-replicator:
    <<: *us
    hostname: us-replicator
    networks: [us, regions]
    command: [replicator, --config, /cluster/cluster.toml, --config, /regions/regions.toml]
    environment:
      TRIZONE_AUTO_ADMINS: us-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:7100
      TRIZONE_PEERS: eu-central-1=eu-replicator:7100,ap-northeast-1=ap-replicator:7100
    depends_on:
      us-init: { condition: service_completed_successfully }
      regions-secret: { condition: service_completed_successfully }
    volumes: ["us-cluster:/cluster:ro", "regions:/regions:ro"]

  eu-init:
    <<: *init
    command: [cluster, init, --keep, --admin, --file, /cluster/cluster.toml, --region, eu-central-1]
    volumes: ["eu-cluster:/cluster"]
  eu-auto-admin:
    <<: *eu
    hostname: eu-auto-admin
    command: [autoadmin, --config, /cluster/cluster.toml]
    environment: { TRIZONE_LISTEN: "eu-auto-admin:7000", TRIZONE_DATA: /data/auto-admin, TRIZONE_ARCHIVE: "file:///archive" }
    volumes: ["eu-cluster:/cluster:ro", "eu-auto-admin:/data", "eu-archive:/archive"]
  eu-node-a: &eu-node
    <<: *eu
    command: [storagenode, --config, /cluster/cluster.toml]
    environment: { <<: *eu-environment, TRIZONE_ZONE: eu-central-1a, TRIZONE_NAME: eu-central-1a }
    volumes: ["eu-cluster:/cluster:ro", "eu-zone-a:/data"]
  eu-node-b:
    <<: *eu-node
    environment: { <<: *eu-environment, TRIZONE_ZONE: eu-central-1b, TRIZONE_NAME: eu-central-1b }
    volumes: ["eu-cluster:/cluster:ro", "eu-zone-b:/data"]
  eu-node-c:
    <<: *eu-node
    environment: { <<: *eu-environment, TRIZONE_ZONE: eu-central-1c, TRIZONE_NAME: eu-central-1c }
    volumes: ["eu-cluster:/cluster:ro", "eu-zone-c:/data"]
  eu-router:
    <<: *eu
    command: [router, --config, /cluster/cluster.toml]
    environment:
      TRIZONE_AUTO_ADMINS: eu-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:8000
      TRIZONE_REGIONS: *regions
      TRIZONE_REPLICATORS: eu-replicator:7100
      TRIZONE_AUTH: enforce
      TRIZONE_CREDENTIALS_FILE: /cluster/admin.toml
      TRIZONE_KEY_FILE: /cluster/access-keys.key
      TRIZONE_ARCHIVE: file:///archive
    ports: ["127.0.0.1:8002:8000"]
    volumes: ["eu-cluster:/cluster:ro", "eu-archive:/archive"]
  eu-replicator:
    <<: *eu
    hostname: eu-replicator
    networks: [eu, regions]
    command: [replicator, --config, /cluster/cluster.toml, --config, /regions/regions.toml]
    environment:
      TRIZONE_AUTO_ADMINS: eu-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:7100
      TRIZONE_PEERS: us-east-1=us-replicator:7100,ap-northeast-1=ap-replicator:7100
    depends_on:
      eu-init: { condition: service_completed_successfully }
      regions-secret: { condition: service_completed_successfully }
    volumes: ["eu-cluster:/cluster:ro", "regions:/regions:ro"]

  ap-init:
    <<: *init
    command: [cluster, init, --keep, --admin, --file, /cluster/cluster.toml, --region, ap-northeast-1]
    volumes: ["ap-cluster:/cluster"]
  ap-auto-admin:
    <<: *ap
    hostname: ap-auto-admin
    command: [autoadmin, --config, /cluster/cluster.toml]
    environment: { TRIZONE_LISTEN: "ap-auto-admin:7000", TRIZONE_DATA: /data/auto-admin, TRIZONE_ARCHIVE: "file:///archive" }
    volumes: ["ap-cluster:/cluster:ro", "ap-auto-admin:/data", "ap-archive:/archive"]
  ap-node-a: &ap-node
    <<: *ap
    command: [storagenode, --config, /cluster/cluster.toml]
    environment: { <<: *ap-environment, TRIZONE_ZONE: ap-northeast-1a, TRIZONE_NAME: ap-northeast-1a }
    volumes: ["ap-cluster:/cluster:ro", "ap-zone-a:/data"]
  ap-node-b:
    <<: *ap-node
    environment: { <<: *ap-environment, TRIZONE_ZONE: ap-northeast-1b, TRIZONE_NAME: ap-northeast-1b }
    volumes: ["ap-cluster:/cluster:ro", "ap-zone-b:/data"]
  ap-node-c:
    <<: *ap-node
    environment: { <<: *ap-environment, TRIZONE_ZONE: ap-northeast-1c, TRIZONE_NAME: ap-northeast-1c }
    volumes: ["ap-cluster:/cluster:ro", "ap-zone-c:/data"]
  ap-router:
    <<: *ap
    command: [router, --config, /cluster/cluster.toml]
    environment:
      TRIZONE_AUTO_ADMINS: ap-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:8000
      TRIZONE_REGIONS: *regions
      TRIZONE_REPLICATORS: ap-replicator:7100
      TRIZONE_AUTH: enforce
      TRIZONE_CREDENTIALS_FILE: /cluster/admin.toml
      TRIZONE_KEY_FILE: /cluster/access-keys.key
      TRIZONE_ARCHIVE: file:///archive
    ports: ["127.0.0.1:8003:8000"]
    volumes: ["ap-cluster:/cluster:ro", "ap-archive:/archive"]
  ap-replicator:
    <<: *ap
    hostname: ap-replicator
    networks: [ap, regions]
    command: [replicator, --config, /cluster/cluster.toml, --config, /regions/regions.toml]
    environment:
      TRIZONE_AUTO_ADMINS: ap-auto-admin:7000
      TRIZONE_LISTEN: 0.0.0.0:7100
      TRIZONE_PEERS: us-east-1=us-replicator:7100,eu-central-1=eu-replicator:7100
    depends_on:
      ap-init: { condition: service_completed_successfully }
      regions-secret: { condition: service_completed_successfully }
    volumes: ["ap-cluster:/cluster:ro", "regions:/regions:ro"]

networks:
  us: {}
  eu: {}
  ap: {}
  regions: {}

volumes:
  regions: {}
  us-cluster: {}
  us-archive: {}
  us-auto-admin: {}
  us-zone-a: {}
  us-zone-b: {}
  us-zone-c: {}
  eu-cluster: {}
  eu-archive: {}
  eu-auto-admin: {}
  eu-zone-a: {}
  eu-zone-b: {}
  eu-zone-c: {}
  ap-cluster: {}
  ap-archive: {}
  ap-auto-admin: {}
  ap-zone-a: {}
  ap-zone-b: {}
  ap-zone-c: {}
