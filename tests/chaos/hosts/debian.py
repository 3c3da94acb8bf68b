"""Downloads what a test's servers cannot, since they reach no registry: Debian 12, Python 3.14 and wheels."""

import hashlib
import platform
import shlex
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from tests.support.doc_commands import blocks, page
from tests.support.sources import ROOT

CACHE = Path.home() / ".cache/trizone-servers"
WHEELS = CACHE / "wheels"
_PACKAGES = "systemd,systemd-sysv,dbus,procps,python3,python3-venv,haproxy"
_GLIBC_MINOR = 36
_GET_PYTHON, _USE_PYTHON = blocks(page("docs/running/servers.md", "Python"), "sh")[0].splitlines()


def root_file_system():
    """Return a folder with Debian, and the packages and the Python that the manual names. Nobody may change it."""
    root = CACHE / f"debian-{_digest(_PACKAGES + _GET_PYTHON)}"
    if not root.exists():
        shutil.rmtree(unfinished := CACHE / "unfinished", ignore_errors=True)
        CACHE.mkdir(parents=True, exist_ok=True)
        options = ["--quiet", "--variant=minbase", f"--include={_PACKAGES}"]
        subprocess.run(["mmdebstrap", *options, "bookworm", unfinished], check=True)
        _add_python(unfinished)
        unfinished.rename(root)
    return root


def with_python_of(checkout, script):
    """Return commands in which `python3` is the manual's for this version, and Debian's for an earlier release."""
    return f"{_USE_PYTHON}\n{script}" if checkout == ROOT else script


def download_wheels(checkout):
    """Put all that is needed to install this version of Trizone into `WHEELS`."""
    project, constraints = tomllib.loads((checkout / "pyproject.toml").read_text()), checkout / "constraints.txt"
    wanted = [*project["project"]["dependencies"], *project["build-system"]["requires"]]
    # Markers follow the Python that runs pip, whatever --python-version says.
    python = f"{root_file_system()}{_prefix() if checkout == ROOT else '/usr'}/bin/python3"
    done = WHEELS / f"has-{_digest(python + repr(wanted) + constraints.read_text())}"
    if not done.exists():
        systems = ["manylinux2014", *(f"manylinux_2_{minor}" for minor in range(5, _GLIBC_MINOR + 1))]
        options = [f"--platform={system}_{platform.machine()}" for system in reversed(systems)]
        options += ["--quiet", "--only-binary=:all:", f"--constraint={constraints}", f"--dest={WHEELS}"]
        subprocess.run([sys.executable, "-m", "pip", f"--python={python}", "download", *options, *wanted], check=True)
        done.touch()


def _add_python(root):
    """Run the manual's command from outside of a server."""
    command = [f"{root}{word}" if word == _prefix() else word for word in shlex.split(_GET_PYTHON)]
    subprocess.run([*command, "--quiet", "--always-copy", f"--relocate-prefix={_prefix()}"], check=True)


def _prefix():
    return _GET_PYTHON.partition("--prefix ")[2].split()[0]


def _digest(text):
    return hashlib.sha256(text.encode()).hexdigest()[:12]
