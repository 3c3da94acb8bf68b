"""A command's output file has its former content or the whole new one."""

import errno
from unittest.mock import Mock

import pytest

from trizone.toolkit.local.output_files import write_output


@pytest.mark.parametrize("failure", [OSError(errno.ENOSPC, "No space left on device"), KeyboardInterrupt()])
def test_a_failure_keeps_the_former_file_and_leaves_no_new_one(tmp_path, monkeypatch, failure):
    (former := tmp_path / "former").write_text("old")
    monkeypatch.setattr("trizone.toolkit.local.output_files.sync_file", Mock(side_effect=failure))
    for path in (former, tmp_path / "new"):
        with pytest.raises(type(failure)):
            write_output(path, b"new", replaces=True)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"former": "old"}


def test_a_file_is_replaced_only_on_request_and_keeps_its_mode_and_links(tmp_path):
    write_output(path := tmp_path / "file", b"old", replaces=False)
    path.chmod(0o640)
    (link := tmp_path / "link").symlink_to(path)
    with pytest.raises(FileExistsError):
        write_output(path, b"new", replaces=False)
    assert path.read_text() == "old"
    write_output(link, b"new", replaces=True)
    assert (path.read_text(), path.stat().st_mode & 0o777, link.is_symlink()) == ("new", 0o640, True)


def test_a_file_that_is_mounted_by_itself_is_written_in_place(tmp_path, monkeypatch):
    (path := tmp_path / "file").write_text("old")
    monkeypatch.setattr("pathlib.Path.replace", Mock(side_effect=OSError(errno.EBUSY, "Device or resource busy")))
    write_output(path, b"new", replaces=True)
    assert path.read_text() == "new"
