"""A build of `lmdb` that cannot take snapshots is refused at the start."""

from unittest.mock import patch

import lmdb
import pytest

from trizone.cluster.process import StartError
from trizone.cluster.runtime.lmdb_build import require_bundled_lmdb


@pytest.mark.parametrize("version", [(1, 0, 2, 0), lmdb.Error("no 1.x engine")], ids=["unpatched", "only 0.9"])
def test_only_the_bundled_library_is_accepted(version):
    require_bundled_lmdb()
    with patch("lmdb.version", side_effect=[version]), pytest.raises(StartError, match="install its wheel"):
        require_bundled_lmdb()
