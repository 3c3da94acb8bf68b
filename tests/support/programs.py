"""Decides whether an optional program is there, by running it. Tests ask nothing else.

A name on the PATH proves little: it may be a version manager's shim, a client without its server, or too old.
"""

import re
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

_ROOT = Path(__file__).resolve().parents[2]
PROBE_TIMEOUT_S = 60


class Program(NamedTuple):
    """How to get a program, and the arguments with which it must succeed."""

    remedy: str
    probe: str = "--version"
    oldest: tuple[int, ...] = ()
    """The least version, which is compared with the first one that the probe prints."""
    other_names: tuple[str, ...] = ()
    """Further names or paths to look for, in this order."""
    exit_code: int = 0


PROGRAMS = {
    "aws": Program("Debian: awscli"),
    "cc": Program("Debian: gcc", "-std=c2x -fsyntax-only -include stdio.h -x c /dev/null"),
    "chromium": Program("Debian: chromium", other_names=("chromium-browser", "google-chrome")),
    "docker": Program("as root, run tools/system-packages full; make test-compose", "ps"),
    "etcd": Program("Debian: etcd-server"),
    "fish": Program("Debian: fish"),
    "gcc": Program("GCC 14 or later; conda-forge: gcc", "-std=c23 -fsyntax-only -include stdio.h -x c /dev/null"),
    "git": Program("Debian: git"),
    "go": Program("conda-forge: go", "version", oldest=(1, 27)),
    "haproxy": Program("Debian: haproxy", "-v", oldest=(2, 6)),
    "helm": Program(
        "tools/conda-program kubernetes-helm helm",
        "version --short",
        oldest=(4,),
        other_names=(f"{_ROOT}/.venv/kubernetes-helm/bin/helm",),
    ),
    "ip": Program("Debian: iproute2", "-V"),
    "javac": Program("conda-forge: openjdk", oldest=(25,)),
    "micromamba": Program("see mamba.readthedocs.io"),
    "mkfs.btrfs": Program("Debian: btrfs-progs", "-V"),
    "mkfs.ext4": Program("Debian: e2fsprogs", "-V"),
    "mkfs.xfs": Program("Debian: xfsprogs", "-V"),
    "mmdebstrap": Program("Debian: mmdebstrap"),
    "mvn": Program("see maven.apache.org", oldest=(3, 10)),
    "nft": Program("Debian: nftables"),
    "node": Program("Debian: nodejs", oldest=(18,)),
    "npm": Program("Debian: npm"),
    "nsenter": Program("Debian: util-linux"),
    "ping": Program("Debian: iputils-ping", "-V"),
    "prometheus": Program("Debian: prometheus"),
    "promtool": Program("Debian: prometheus"),
    "ps": Program("Debian: procps", "-o stat= -p 1"),
    "setpriv": Program("Debian: util-linux"),
    "strace": Program("Debian: strace"),
    "systemd-analyze": Program("Debian: systemd"),
    "systemd-nspawn": Program("Debian: systemd-container"),
    "unshare": Program("Debian: util-linux"),
    "weed": Program("run tools/seaweed", "version"),
    "wirefilter": Program("Debian: vde2", "--help", exit_code=1),
    "zsh": Program("Debian: zsh"),
}

needs = pytest.mark.needs
"""Skips a test unless the named programs work. They are tried only when such a test is about to run."""


def require(*names: str) -> None:
    """Skip the current test, with the remedy, unless these programs work."""
    for name in names:
        if found := problem(name):
            pytest.skip(found)


def path_of(name: str) -> str:
    """Return the path of a program, or skip the current test."""
    require(name)
    return _first_found(name, PROGRAMS[name])


@cache
def problem(name: str) -> str:
    """Return why a program of `PROGRAMS` cannot be used and how to get it, or "" if it works."""
    return diagnose(name, PROGRAMS[name])


def diagnose(name: str, program: Program) -> str:
    """Run a program's probe, and return what `problem` does."""
    if not (path := _first_found(name, program)):
        return f"{name} is not installed ({program.remedy})"
    for folder in (_ROOT, tempfile.gettempdir()):  # a shim chooses its version by the folder, and tests use both
        if (output := _probe(path, program, folder)) is None:
            return f"`{name} {program.probe}` fails ({program.remedy})"
        if _version_in(output) < program.oldest:
            return f"{name} must have version {'.'.join(map(str, program.oldest))} or later ({program.remedy})"
    return ""


def _first_found(name: str, program: Program) -> str:
    return next(filter(None, map(shutil.which, (name, *program.other_names))), "")


def _probe(path: str, program: Program, folder: str | Path) -> str | None:
    """Return what the probe prints, or None if it fails."""
    command = [path, *program.probe.split()]
    try:
        done = subprocess.run(command, cwd=folder, input=b"", capture_output=True, timeout=PROBE_TIMEOUT_S)
    except OSError, subprocess.TimeoutExpired:
        return None
    return (done.stdout + done.stderr).decode(errors="replace") if done.returncode == program.exit_code else None


def _version_in(output: str) -> tuple[int, ...]:
    found = re.search(r"\d+(\.\d+)*", re.sub(r"\x1b\[[\d;]*m", "", output))  # Maven prints colours
    return tuple(map(int, found[0].split("."))) if found else ()


def write_broken_shims(folder: Path) -> None:
    """Fill a folder with a command for each optional program, which fails as a shim of pyenv does."""
    for name, program in PROGRAMS.items():
        for each in (name, *program.other_names):
            shim = folder / Path(each).name
            shim.write_text(f"#!/bin/sh\necho 'pyenv: {shim.name}: command not found' >&2\nexit 127\n")
            shim.chmod(0o755)
