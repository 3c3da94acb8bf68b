# Adds encryption at rest to compose.yaml. The keys are in a folder of the host, which `down --volumes` leaves alone.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.encrypted.yaml up --build --wait
#
# docs/running/encryption.md says how to make the key file first. All data and backups are lost without it.
x-keys: &keys
  environment:
    TRIZONE_ENCRYPTION_KEY_FILE: /keys/encryption.keys
    # Encryption begins only if Docker's volumes can hide the keys of items, or if you declare that they are encrypted.
    TRIZONE_VOLUME_IS_ENCRYPTED: ${TRIZONE_VOLUME_IS_ENCRYPTED:-false}
  # The folder and not the file, because `trizone key` replaces the file.
  volumes: ["${TRIZONE_KEYS:?name the folder that holds encryption.keys}:/keys:ro"]

services:
  auto-admin-1: *keys
  auto-admin-2: *keys
  auto-admin-3: *keys
  storagenode-a: *keys
  storagenode-b: *keys
  storagenode-c: *keys
  router: *keys
