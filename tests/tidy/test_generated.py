"""Generated protobuf code and the table of commands match their sources."""

import runpy
import subprocess
from pathlib import Path

from tests.support.sources import ROOT


def _generated(folder: Path) -> dict[str, str]:
    files = [*folder.glob("*_pb2.py"), *folder.glob("*_pb2.pyi")]
    return {file.name: file.read_text() for file in files}


def test_wire_is_fresh(tmp_path: Path) -> None:
    subprocess.run([ROOT / "tools" / "proto", tmp_path], check=True)
    fresh = _generated(tmp_path / "trizone" / "cluster" / "wire")
    assert fresh
    committed = _generated(ROOT / "trizone/cluster/wire")
    stale = sorted(name for name in fresh | committed if fresh.get(name) != committed.get(name))
    assert not stale, "`make proto` brings trizone/cluster/wire up to date"


def test_wire_holds_generated_code_and_proto_holds_contracts_only() -> None:
    assert {path.suffix for path in (ROOT / "proto").iterdir() if path.name != "README.md"} == {".proto"}


def test_the_table_of_commands_is_fresh() -> None:
    tool = runpy.run_path(str(ROOT / "tools/command_table.py"))
    page = tool["TARGET"].read_text(encoding="utf-8")
    assert page == tool["with_current_table"](page), "Run `make generated`."
