"""The last release, which the tests of one file share."""

import pytest

from tests.released.behaviour.comparison import LastRelease


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return LastRelease(tmp_path_factory.mktemp("last"))
