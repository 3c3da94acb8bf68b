"""File operations that an event loop may use, because they leave the disk alone."""

import os
from contextlib import nullcontext
from unittest.mock import patch

import pytest

from trizone.cluster.lmdb.lock import LOCK_BYTES, LOCK_FILE, allocate_lock_file
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system import files


@pytest.mark.parametrize("has_target", [False, True])
@pytest.mark.parametrize("can_exchange", [False, True])
def test_an_unsynced_file_replaces_its_target(tmp_path, has_target, can_exchange):
    source, target = tmp_path / "source", tmp_path / "target"
    source.write_text("new")
    if has_target:
        target.write_text("old")
    with nullcontext() if can_exchange else patch.object(files, "c_function", return_value=None):
        files.replace_without_flush(str(source), str(target))
        with pytest.raises(FileNotFoundError):
            files.replace_without_flush(str(source), str(target))
    assert (target.read_text(), source.exists()) == ("new", False)


def test_a_new_lock_file_gets_its_space_from_a_plain_write(tmp_path):
    with patch.object(os, "posix_fallocate", side_effect=AssertionError, create=True):
        allocate_lock_file(LocalDisk(), str(tmp_path))
    assert (tmp_path / LOCK_FILE).stat().st_blocks * 512 >= LOCK_BYTES
