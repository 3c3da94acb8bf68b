"""The fallbacks for macOS, one at a time."""

import errno
import os
import socket
import stat
from unittest.mock import Mock

import pytest

from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system import claims, files, sockets


@pytest.fixture
def private(tmp_path, monkeypatch):
    monkeypatch.setattr(claims, "PARENT", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    return tmp_path / f"trizone-user-{os.geteuid()}"


def test_a_name_has_one_owner_and_is_cleared_away_after_its_death(private):
    dead = claims.claim("dead")
    (claims.folder_of("dead") / "socket").touch()
    with claims.claimed("living") as folder:
        os.close(dead)
        assert (claims.is_claimed("dead"), claims.is_claimed("living")) == (False, True)
        with pytest.raises(FileExistsError):
            claims.claim("living")
        assert list(private.iterdir()) == [folder]
    assert not list(private.iterdir())
    assert stat.S_IMODE(private.stat().st_mode) == 0o700


@pytest.mark.parametrize("kind", ["open", "link"])
def test_a_folder_that_is_not_private_is_not_used(private, kind):
    if kind == "open":
        private.mkdir()
        private.chmod(0o755)
    else:
        private.symlink_to(private.parent)
    with pytest.raises(PermissionError, match="only this user"):
        claims.claim("name")


@pytest.mark.parametrize(("code", "falls_back"), [(errno.ENOTSUP, True), (errno.EIO, False)])
def test_a_failed_full_sync_is_not_hidden_by_a_weaker_one(monkeypatch, code, falls_back):
    monkeypatch.setattr(files, "_FULL_SYNC", 51)
    monkeypatch.setattr(files, "fcntl", Mock(fcntl=Mock(side_effect=OSError(code, "failed"))))
    monkeypatch.setattr(os, "fsync", weaker := Mock())
    if falls_back:
        files.sync_data(99)
    else:
        with pytest.raises(OSError, match="failed"):
            files.sync_data(99)
    assert weaker.called == falls_back


def test_allocation_without_a_call_for_it_keeps_the_content(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "posix_fallocate", raising=False)
    path = tmp_path / "file"
    path.write_bytes(b"kept")
    with path.open("r+b") as file:
        files.allocate(file.fileno(), 3_000_000)
        files.allocate(file.fileno(), 2)
    assert path.read_bytes() == b"kept".ljust(3_000_000, b"\0")


def test_on_macos_only_the_startup_volume_has_a_lasting_mount_id(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "boot_session", lambda: "boot")
    monkeypatch.setattr(files, "_STARTUP_VOLUME", str(tmp_path))
    assert (files.mount_id(str(tmp_path)), files.mount_id("/dev")) == ("", None)
    assert LocalDisk().mount_id("/dev")


def test_on_bsd_a_held_port_leaves_tcp_to_the_listener_and_keeps_other_clusters_away(monkeypatch):
    monkeypatch.setattr(sockets, "_ignores_idle_sockets", lambda: False)
    with sockets.hold_port("127.0.0.1", 0, shared=True) as held, socket.socket() as listener:
        with pytest.raises(OSError, match="in use"), sockets.hold_port(*held.getsockname(), shared=True):
            pass
        listener.bind(held.getsockname())
