"""File operations that an event loop may use, because they leave the disk alone."""

import os
from unittest.mock import patch

from trizone.cluster.lmdb.lock import LOCK_BYTES, LOCK_FILE, allocate_lock_file
from trizone.cluster.runtime.local_disk import LocalDisk


def test_a_new_lock_file_gets_its_space_from_a_plain_write(tmp_path):
    with patch.object(os, "posix_fallocate", side_effect=AssertionError, create=True):
        allocate_lock_file(LocalDisk(), str(tmp_path))
    assert (tmp_path / LOCK_FILE).stat().st_blocks * 512 >= LOCK_BYTES
