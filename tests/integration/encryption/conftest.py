"""A key file with the keys `mine` and `spare`, and `trizone key` for it."""

import pytest

from trizone.__main__ import main


@pytest.fixture
def key_file(tmp_path):
    path = tmp_path / "keys"
    for name in ([], ["mine"], ["spare"]):
        assert main(["key", "create", *name, "--file", str(path)]) == 0
    return path


@pytest.fixture
def key(key_file):
    def run(*words):
        assert main(["key", *words, "--file", str(key_file)]) == 0

    return run
