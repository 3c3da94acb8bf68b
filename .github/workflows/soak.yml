name: Soak

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes: { description: "The time budget of make soak, at most 300", default: "240" }

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: { target: [test-full, soak] }
    # Tests create network namespaces, mount small disks and start a container engine, whose data needs a volume.
    container: { image: "python:3.14-trixie", options: --init --privileged, volumes: [/containers] }
    timeout-minutes: 350
    env: { MINUTES: "${{ inputs.minutes || 240 }}", CONTAINERS_HOME: /containers }
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false } # the upgrade tests run earlier commits
      - run: git config --global --add safe.directory "$PWD"
      - run: tools/system-packages full
      - uses: mamba-org/setup-micromamba@v2 # for the Python of the tests' containers and servers
        with: { micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none }
      - run: make ${{ matrix.target }}
