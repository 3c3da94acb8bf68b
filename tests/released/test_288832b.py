"""The data of release 288832b works with this version."""

import tarfile
from pathlib import Path

import pytest

from tests.released.checks import ROOT, run
from trizone.__main__ import main

RELEASE = Path(__file__).with_name("288832b")

pytestmark = [pytest.mark.extended, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    ("archive", "restart"),
    [
        ("prepares", "machine"),
        *(
            pytest.param(archive, "machine", marks=pytest.mark.slow)
            for archive in ("split", "mid-split", "regions", "cluster-backup", "cluster-latest", "exports")
        ),
        *(pytest.param(archive, "process", marks=pytest.mark.slow) for archive in ("mid-split", "prepares")),
    ],
)
def test_released_data_is_read_in_full(archive, restart):
    options = ["--same-boot"] if restart == "process" else []
    assert f"{archive}: everything is there" in run(RELEASE / "check_archives.py", ROOT, archive, *options)


@pytest.mark.parametrize("name", ["split", "cluster-backup"])
def test_verify_accepts_the_released_archives(name, tmp_path, capsys):
    with tarfile.open(RELEASE / f"data/{name}.tar.xz") as packed:
        for each in (each for each in packed if each.isfile() and "archive/" in each.name):
            (tmp_path / each.name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / each.name).write_bytes(packed.extractfile(each).read())
    (folder,) = tmp_path.rglob("catalogs")
    assert main(["archive", "verify", "--read-data", "--archive", str(folder.parent)]) == 0
    shown = capsys.readouterr().out
    assert ("\nbackup " in shown, "\nwindow " in shown) == (True, True)
