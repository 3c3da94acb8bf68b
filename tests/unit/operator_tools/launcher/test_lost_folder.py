"""When a launcher's folder counts as lost, and which processes the announcements name."""

import errno
import os
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from trizone.operator_tools.launcher import lost_folder
from trizone.toolkit.local import ports
from trizone.toolkit.local.announcing import announced
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory
from trizone.toolkit.local.discovery import launchers_at, launchers_started_in


@pytest.fixture
def directory(tmp_path):
    directory = DataDirectory(tmp_path / "data")
    directory.lock()
    directory.write_cluster(ClusterFile("c", "us-east-1", ["a"], 1))
    yield directory
    directory.unlock()


@pytest.fixture
def port():
    with ports.hold(0, ports.HOST) as held:
        yield held.getsockname()[1]


SLIPS = {
    "nothing": (lambda _: None, False),
    "only the lock deleted": (lambda path: (path / "lock").unlink(), False),
    "moved and linked": (lambda path: path.symlink_to(path.rename(path.with_name("moved"))), False),
    "deleted": (shutil.rmtree, True),
    "moved": (lambda path: path.rename(path.with_name("moved")), True),
    "made again": (lambda path: (shutil.rmtree(path), path.mkdir()), True),
    "now a file": (lambda path: (shutil.rmtree(path), path.touch()), True),
    "replaced by a copy": (lambda path: shutil.copytree(path.rename(path.with_name("moved")), path), True),
}


@pytest.mark.parametrize(("slip", "is_lost"), SLIPS.values(), ids=SLIPS)
def test_a_folder_is_lost_when_its_path_leads_elsewhere(directory, slip, is_lost):
    slip(directory.path)
    assert directory.is_lost() == is_lost


@pytest.mark.parametrize("code", [errno.EIO, errno.ESTALE, errno.EACCES, errno.ENOTCONN, errno.ETIMEDOUT])
def test_an_error_of_the_file_system_is_no_loss(directory, monkeypatch, code):
    def fail(*_, **__):
        raise OSError(code, os.strerror(code))

    with monkeypatch.context() as patch:
        patch.setattr(Path, "stat", fail)
        assert not directory.is_lost()


async def test_only_a_lasting_loss_ends_the_wait(monkeypatch):
    monkeypatch.setattr(lost_folder, "CHECK_INTERVAL_S", 0)
    passing = [True] * (lost_folder.CHECKS - 1) + [False]
    answers = iter([*passing, *passing, *[True] * lost_folder.CHECKS, "not asked"])
    await lost_folder.wait_until_lost(SimpleNamespace(is_lost=lambda: next(answers)))
    assert list(answers) == ["not asked"]


@pytest.mark.parametrize("is_region", [False, True])
async def test_a_launcher_is_found_by_its_own_address_and_folder_only(tmp_path, port, is_region):
    data = tmp_path / "my data"
    own = {os.getpid()}
    async with announced(ports.HOST, port, data, is_region=is_region):
        assert launchers_at("localhost", port) == own
        assert launchers_at("127.0.0.2", port) == set()
        assert launchers_started_in(tmp_path / "other" / ".." / "my data") == own
        assert launchers_started_in(tmp_path) == (own if is_region else set())
    assert launchers_at("localhost", port) == launchers_started_in(data) == set()


async def test_a_process_that_only_has_the_announced_id_is_no_launcher(tmp_path, port, monkeypatch):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander:  # noqa: ASYNC220
        monkeypatch.setattr(os, "getpid", lambda: bystander.pid)
        async with announced(ports.HOST, port, tmp_path):
            monkeypatch.undo()
            assert launchers_at(ports.HOST, port) == launchers_started_in(tmp_path) == set()
