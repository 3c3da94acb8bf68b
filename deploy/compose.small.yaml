# The smallest whole cluster, for a laptop: one storage node in each of three zones, one auto-admin, one router.
#
#   docker compose -f deploy/compose.small.yaml up --build --wait       then talk to http://127.0.0.1:8000
#
# docs/running/install.md says more. Data is in named volumes: `down` keeps them, `down --volumes` does not.
name: trizone-small

x-node: &node
  extends: { file: compose.yaml, service: storagenode-a }
  deploy: { replicas: 1 }

x-environment: &environment
  TRIZONE_AUTO_ADMINS: auto-admin:7000

services:
  init:
    extends: { file: compose.yaml, service: init }

  auto-admin:
    extends: { file: compose.yaml, service: auto-admin-1 }
    hostname: auto-admin
    environment: { TRIZONE_LISTEN: auto-admin:7000, TRIZONE_PEERS: "" }
    volumes: !override ["cluster:/cluster:ro", "auto-admin:/data", "archive:/archive"]

  storagenode-a:
    <<: *node
    environment: *environment
  storagenode-b:
    <<: *node
    environment: { <<: *environment, TRIZONE_ZONE: zone-b, TRIZONE_NAME: zone-b }
    volumes: !override ["cluster:/cluster:ro", "zone-b:/data"]
  storagenode-c:
    <<: *node
    environment: { <<: *environment, TRIZONE_ZONE: zone-c, TRIZONE_NAME: zone-c }
    volumes: !override ["cluster:/cluster:ro", "zone-c:/data"]

  router:
    extends: { file: compose.yaml, service: router }
    deploy: { replicas: 1 }
    environment: *environment
    ports: ["${TRIZONE_PUBLISH:-127.0.0.1:8000}:8000"]

networks:
  cluster: {}

volumes:
  cluster: {}
  archive: {}
  auto-admin: {}
  zone-a: {}
  zone-b: {}
  zone-c: {}
