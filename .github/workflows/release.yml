# Builds the wheels, the sdist and the image of a tag, and keeps them as artifacts of the run. It publishes nothing.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run: { shell: bash } # with pipefail

jobs:
  sdist:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - name: The tag matches the version
        run: |
          version=$(python3 -c 'import tomllib; print(tomllib.load(open("pyproject.toml", "rb"))["project"]["version"])')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but the version in pyproject.toml needs the tag v$version."
            exit 1
          fi
      - run: pipx run build --sdist
      - uses: actions/upload-artifact@v6
        with: { name: sdist, path: dist/*.tar.gz, if-no-files-found: error }

  wheels:
    needs: sdist
    strategy:
      fail-fast: false
      matrix: { os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest] }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    env:
      CIBW_BUILD: cp314-manylinux_* cp314-macosx_* # the stable ABI serves later Pythons too
      # The extension is optional, so the build alone would pass without it.
      CIBW_TEST_COMMAND: python -c "import trizone.dynamo._item_scan" && trizone --version
    steps:
      - uses: actions/download-artifact@v7
        with: { name: sdist }
      - run: pipx run --spec 'cibuildwheel==3.*' cibuildwheel trizone-*.tar.gz
      - uses: actions/upload-artifact@v6
        with: { name: "wheel-${{ matrix.os }}", path: wheelhouse/*.whl, if-no-files-found: error }

  image:
    needs: sdist
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: |
          version=${GITHUB_REF_NAME#v}
          docker build -f deploy/Dockerfile -t "trizone:$version" .
          test "$(docker run --rm "trizone:$version" --version)" = "trizone $version"
          docker save "trizone:$version" | gzip >"trizone-$version-image.tar.gz"
      - uses: actions/upload-artifact@v6
        with: { name: image, path: trizone-*-image.tar.gz, if-no-files-found: error }
