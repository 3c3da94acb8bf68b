"""Folders on one file system have one volume."""

import shutil

from trizone.cluster.runtime.local_disk import LocalDisk


def test_a_volume_tells_file_systems_apart(tmp_path):
    (tmp_path / "node").mkdir()
    disk = LocalDisk()
    volume = disk.volume(str(tmp_path))
    assert volume.id == disk.volume(str(tmp_path / "node")).id != disk.volume("/dev").id
    assert 0 < volume.size <= shutil.disk_usage(tmp_path).total
