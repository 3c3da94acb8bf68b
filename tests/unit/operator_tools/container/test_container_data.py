"""Where the image keeps its tables, with temporary folders in place of the container's."""

import os
from pathlib import Path

import pytest

from trizone import __main__ as program
from trizone.cluster.runtime.image import START_VARIABLE
from trizone.errors import CommandError
from trizone.operator_tools.container import dynamodb_local


@pytest.fixture
def start(tmp_path, monkeypatch):
    def start(line, volume, directory="data", *, writable=True):
        for name in {"home", "data", volume or "data"}:
            (tmp_path / name).mkdir(parents=True, exist_ok=True)
        monkeypatch.chdir(tmp_path / directory)
        monkeypatch.setenv(START_VARIABLE, "")
        monkeypatch.setattr(os.path, "ismount", lambda path: bool(volume) and Path(path) == tmp_path / volume)
        monkeypatch.setattr(dynamodb_local, "HOME", tmp_path / "home")
        monkeypatch.setattr(dynamodb_local, "WORKING_DIRECTORY", tmp_path / "data")
        monkeypatch.setattr(dynamodb_local, "SPARE_FOLDER", tmp_path / "spare")
        monkeypatch.setattr(dynamodb_local, "_is_writable", lambda path: writable or path.name == "spare")
        for module in (program, dynamodb_local):
            monkeypatch.setattr(module, "is_image", lambda: True)
        return program._own_arguments(line.split())[-1].replace(f"--data={tmp_path}/", "")

    return start


@pytest.mark.parametrize(
    ("line", "volume", "directory", "place"),
    [
        ("-sharedDb", "", "data", "home/trizone"),
        ("-sharedDb", "data", "data", "data/trizone"),
        ("-dbPath .", "data", "data", "data/trizone"),
        ("-dbPath db", "data/db", "data", "data/db/trizone"),
        ("-sharedDb", "data/data", "home", "data/data/trizone"),
        ("-dbPath db", "home", "data", "home/db/trizone"),
        ("container", "data", "home", "data/trizone"),
    ],
)
def test_the_tables_are_on_the_volume(start, line, volume, directory, place):
    assert start(line, volume, directory) == place


@pytest.mark.parametrize("volume", ["data", "data/data", "data/data/nodes"])
def test_an_unwritable_volume_at_or_below_data_is_not_bypassed(start, volume):
    assert start("container", volume, writable=False) == "container"
    with pytest.raises(CommandError, match="cannot write"):
        start("-sharedDb", volume, writable=False)


@pytest.mark.parametrize("directory", ["home", "data"])
def test_an_implied_in_memory_is_in_the_log(start, directory, capsys):
    assert start("container", "", directory, writable=False) == "--ephemeral"
    assert "-inMemory" in capsys.readouterr().out


def test_a_restart_after_a_late_chown_keeps_the_tables_and_the_warning(start, tmp_path, capsys):
    for writable in (False, True):
        assert start("-dbPath db", "home", writable=writable) == "spare"
        assert "THE TABLES ARE LOST" in capsys.readouterr().out
        (tmp_path / "spare").mkdir(exist_ok=True)
