name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-latest
    # Debian, as root: .ci/run then installs the programs without which some tests are skipped.
    container: { image: "python:3.14-trixie", options: --init }
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false } # the upgrade tests run earlier commits
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run

  packaging:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: { python: ["3.14", "3.15"] } # the wheels of orjson for 3.15 need glibc 2.39
    container: { image: "python:${{ matrix.python }}-trixie", options: --init }
    timeout-minutes: 20
    env: { PYTHON: "python${{ matrix.python }}" }
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: make integration ARGS="-k test_packaging"

  # The tests use stand-ins for the base images, and have no Grafana.
  compose:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    defaults:
      run: { shell: bash } # with pipefail
    env: { COMPOSE_FILE: deploy/compose.yaml, COMPOSE_PROFILES: dashboards }
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-python@v6
        with: { python-version-file: .python-version }
      - run: tools/install develop
      - name: The ordinary project serves, and Grafana refuses its default password
        run: |
          docker compose up --build --wait
          docker compose exec -T router trizone status --config /cluster/cluster.toml
          for address in 8000/ 9090/-/ready 9093/-/ready 3000/api/health; do
            curl --fail --silent --show-error --retry 30 --retry-delay 2 --retry-all-errors "http://127.0.0.1:$address"
          done
          status=$(curl --silent --output /dev/null --write-out '%{http_code}' --user admin:admin http://127.0.0.1:3000/api/admin/settings)
          [[ $status == 40[13] ]]
      - name: The drill passes beside it
        run: make drill ARGS=--two-regions | tee drill.log
      - name: Grafana draws the drill's overview
        run: |
          url=$(grep --max-count=1 --only-matching 'http://.*/d/trizone-overview.*' drill.log)
          .venv/bin/python tools/grafana_picture.py "$url" data-drill/overview.png
      - if: failure()
        run: |
          docker compose logs --tail 50
          docker compose --file data-drill/drill-compose.yaml logs --tail 50
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v6
        with:
          name: drill
          path: |
            data-drill/drill-report.*
            data-drill/overview.png
      - run: make drill-stop

  macos:
    runs-on: macos-latest
    timeout-minutes: 20
    env: { PYTHON: python3.14 }
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/setup-python@v6
        with: { python-version-file: .python-version }
      - run: make up ARGS=--detach
      - run: .venv/bin/trizone status
      - run: .venv/bin/trizone stop
      - run: make drill ARGS=--local
      - if: failure()
        run: tail -n 50 data/logs/*.log data-drill/drill-cluster/*/logs/*.log
      - run: make drill-stop
