"""Calls that only Linux or only macOS has stay in trizone/cluster/system/."""

import ast
import re

import pytest

from tests.support.like_macos.sitecustomize import LINUX_ONLY
from tests.support.sources import PACKAGES, ROOT, imported_modules, python_files, tree

SYSTEM = "trizone/cluster/system/"
NAMES = {*" ".join(LINUX_ONLY.values()).split(), "fsync", "F_FULLFSYNC", "ioctl", "epoll", "kqueue", "ru_maxrss"}
MODULES = {"ctypes", "resource"}
TEXTS = re.compile(r"/(proc|sys|dev/shm)(/|$)|\0[a-z]")
ONLY_IN_THE_IMAGE = {"\0trizone-container-ready"}


def unportable(module: ast.Module) -> set[str]:
    imported = imported_modules(module)
    found = imported & MODULES | {name.rpartition(".")[2] for name in imported} & NAMES
    for node in ast.walk(module):
        match node:
            case ast.Attribute(attr=name) if name in NAMES:
                found.add(name)
            case ast.Constant(value=str(text)) if TEXTS.match(text):
                found.add(text)
    return found - ONLY_IN_THE_IMAGE


def test_only_the_system_package_knows_the_operating_system() -> None:
    others = [path for path in python_files(*PACKAGES) if not path.startswith(SYSTEM)]
    assert not {path: found for path in others if (found := unportable(tree(path)))}


@pytest.mark.parametrize(
    "source",
    ["os.fdatasync(3)", "os.fsync(3)", "from os import pipe2", "import ctypes", 'f"/proc/{pid}"', r'f"\0name-{port}"'],
)
def test_the_search_finds_them(source: str) -> None:
    assert unportable(ast.parse(source))


@pytest.mark.parametrize("script", ["install", "help"])
def test_make_up_needs_neither_gnu_tools_nor_a_recent_bash(script: str) -> None:
    newer = r"readlink -f|sed -\w*[ui]|\bflock\b|\bnproc\b|\btimeout\b|mapfile|declare -A|wait -n|=\(\)|,,\}|\^\^\}|&>>"
    assert not re.findall(newer, (ROOT / "tools" / script).read_text())
