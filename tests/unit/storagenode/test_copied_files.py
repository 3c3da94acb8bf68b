"""A node tells a copy of its folder from the folder itself, on a real file system."""

import shutil

import pytest

from trizone.cluster import flush_counts
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.core.copied_files import FILE_NAME, last_copy


def start(folder):
    return last_copy(LocalDisk(), str(folder))


@pytest.fixture
def data(tmp_path):
    """A folder that has been started twice, with a copy named backup from between the starts."""
    folder = tmp_path / "data"
    folder.mkdir()
    assert not start(folder)
    shutil.copytree(folder, tmp_path / "backup")
    assert not start(folder)
    return folder


def put_in_its_place(data, backup):
    shutil.rmtree(data)
    backup.rename(data)


def copy_over_it(data, backup):
    shutil.copytree(backup, data, dirs_exist_ok=True)


def replace_only_changed_files(data, backup):
    """As rsync does if the node has run on, but not started again."""
    (backup / flush_counts.FILE_NAME).replace(data / flush_counts.FILE_NAME)


@pytest.mark.parametrize("restore", [put_in_its_place, copy_over_it, replace_only_changed_files])
def test_a_restore_is_noticed_and_keeps_its_name_until_the_next(data, restore):
    restore(data, data.with_name("backup"))
    first = start(data)
    assert first
    assert start(data) == first
    assert start(shutil.copytree(data, data.with_name("again"))) not in ("", first)


def test_a_renamed_folder_with_other_rights_is_no_copy(data):
    moved = data.rename(data.with_name("moved"))
    for path in moved.iterdir():
        path.chmod(0o640)
    assert not start(moved)


@pytest.mark.parametrize("content", [b"", b"\0" * 40, b'{"files": 1}', b'{"files": {}, "copy": "\xff"}'])
def test_a_damaged_record_stops_no_start(data, content):
    (data / FILE_NAME).write_bytes(content)
    assert not start(data)
