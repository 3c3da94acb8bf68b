"""Only `tests/support/programs.py` decides whether an optional program is there, and it is not deceived."""

import os
import re

import pytest

from tests.support.programs import PROGRAMS, Program, diagnose, write_broken_shims
from tests.support.sources import ROOT, python_files
from tests.tiers.bare import uses_programs

EXEMPT = re.compile(r"tests/(support/programs\.py|tidy/test_programs\.py|released/[0-9a-f]+/)")
OTHER_WAYS = re.compile(r"shutil\.which|from shutil import .*\bwhich\b|command -v")
TOOL = Program("Debian: tools", "status", oldest=(2, 10))


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The only folder on the PATH."""
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


def test_no_test_looks_for_a_program_by_itself():
    paths = [path for path in python_files("tests") if not EXEMPT.match(path)]
    found = [path for path in paths if OTHER_WAYS.search((ROOT / path).read_text("utf-8"))]
    assert not found, "use `needs` or `require` from tests/support/programs.py"


def test_every_program_that_a_test_asks_for_is_known():
    sources = "".join((ROOT / path).read_text("utf-8") for path in python_files("tests") if not EXEMPT.match(path))
    calls = re.findall(r'(?m)(?:@|marks=|^ +|pytestmark = )(?:needs|require)\(("[^)]*")\)(?![.;])', sources)
    assert {"aws", "node"} <= set(re.findall(r'"([^"]+)"', "".join(calls))) <= PROGRAMS.keys()


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("#!/bin/sh\necho tool v2.10.1", ""),
        ("#!/bin/sh\necho tool 10 >&2", ""),
        ("#!/bin/sh\nprintf '\\033[1mTool 3.0\\033[m'", ""),
        ("#!/bin/sh\necho tool v2.9.11", "tool must have version 2.10 or later (Debian: tools)"),
        ('#!/bin/sh\necho tool 3.0; test "$1" = --version', "`tool status` fails (Debian: tools)"),
        ("#!/bin/sh\necho tool 3.0; test ! -e .python-version", "`tool status` fails (Debian: tools)"),
        ("#!/bin/sh\necho tool 3.0; test -e .python-version", "`tool status` fails (Debian: tools)"),
        ("#!/removed/python", "`tool status` fails (Debian: tools)"),
    ],
    ids=["works", "new", "coloured", "old", "no server", "fails here", "fails elsewhere", "no interpreter"],
)
def test_a_program_counts_only_if_it_works(folder, script, expected):
    (folder / "tool").write_text(script)
    (folder / "tool").chmod(0o755)
    assert diagnose("tool", TOOL) == expected


@pytest.mark.usefixtures("folder")
def test_a_missing_program_is_named_with_its_remedy():
    assert diagnose("tool", TOOL) == "tool is not installed (Debian: tools)"


def test_no_broken_shim_counts_as_its_program(folder):
    write_broken_shims(folder)
    assert PROGRAMS.keys() <= set(os.listdir(folder))
    assert [name for name, program in PROGRAMS.items() if " fails (" not in diagnose(name, program)] == []


@pytest.mark.parametrize(
    ("source", "is_chosen"),
    [
        ("from tests.support.programs import needs", True),
        ('subprocess.run(\n    ["aws", "dynamodb"])', True),
        ('isolated("haproxy -c")', True),
        ('main(["node", "list"])', False),
    ],
)
def test_the_run_with_broken_shims_finds_the_tests_that_use_programs(source, is_chosen):
    assert uses_programs(source) == is_chosen
