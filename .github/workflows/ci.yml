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
    container: { image: "python:3.11-bookworm", options: --init }
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0, persist-credentials: false } # the upgrade tests run earlier commits
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run

  packaging:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: { python: ["3.11", "3.12", "3.13", "3.14"] }
    container: { image: "python:${{ matrix.python }}-bookworm", options: --init }
    timeout-minutes: 20
    env: { PYTHON: "python${{ matrix.python }}" }
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: make integration ARGS="-k test_packaging"
