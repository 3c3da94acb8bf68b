"""The bundle's file is private, appears whole, and replaces nothing."""

import errno
import os
import stat
import tarfile

import pytest

from tests.support.launching import called
from trizone.__main__ import main
from trizone.errors import CommandError
from trizone.operator_tools.support_bundle import archive_file
from trizone.operator_tools.support_bundle.archive_file import write_archive


def failing_with(number):
    def fail(*_):
        raise OSError(number, os.strerror(number))

    return fail


@pytest.fixture(params=["with hard links", "without"])
def path(request, tmp_path, monkeypatch):
    if request.param == "without":
        monkeypatch.setattr(os, "link", failing_with(errno.EPERM))
    return tmp_path / "bundle.tar.gz"


def test_only_the_owner_can_read_the_file_and_its_members(path):
    write_archive(path, "bundle", {"node/metrics.txt": b"up 1\n"}, 0)
    assert list(path.parent.iterdir()) == [path]
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with tarfile.open(path) as archive:
        assert [(each.name, each.mode) for each in archive] == [("bundle/node/metrics.txt", 0o600)]


def test_a_file_that_has_appeared_meanwhile_stays(path):
    path.write_text("mine")
    with pytest.raises(CommandError, match="exists already"):
        write_archive(path, "bundle", {}, 0)
    assert [each.read_text() for each in path.parent.iterdir()] == ["mine"]


def test_a_full_disk_leaves_no_file(tmp_path, monkeypatch):
    monkeypatch.setattr(archive_file, "sync_file", failing_with(errno.ENOSPC))
    with pytest.raises(CommandError, match="cannot be written: No space left on device"):
        write_archive(tmp_path / "bundle.tar.gz", "bundle", {}, 0)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("file", "exists already; delete it, or name another file with --output."),
        ("dangling", "exists already; delete it, or name another file with --output."),
        ("none/bundle", "cannot be written: No such file or directory."),
        ("file/bundle", "cannot be written: Not a directory."),
        pytest.param("n" * 300, "cannot be written: File name too long.", id="long"),
    ],
)
def test_a_bad_path_is_refused_before_the_cluster_is_sought(tmp_path, name, problem):
    (tmp_path / "file").touch()
    (tmp_path / "dangling").symlink_to(tmp_path / "none")
    done = called("support-bundle", "--data", str(tmp_path / "none"), "--output", str(tmp_path / name))
    assert (done.returncode, done.stderr) == (2, f"{tmp_path / name} {problem}\n")


def test_a_missing_folder_is_refused_and_does_not_become_a_file(tmp_path, capsys):
    with pytest.raises(SystemExit):
        main(["support-bundle", "--output", f"{tmp_path}/new/", "--data", str(tmp_path)])
    assert "there is no folder" in capsys.readouterr().err
