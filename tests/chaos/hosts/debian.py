"""Downloads what a test's servers cannot, since they reach no registry: Debian 12, and the wheels that pip needs."""

import hashlib
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

CACHE = Path.home() / ".cache/trizone-servers"
WHEELS = CACHE / "wheels"
_PACKAGES = "systemd,systemd-sysv,dbus,procps,python3,python3-venv,haproxy"


def root_file_system():
    """Return a folder with Debian and the packages that the manual names. Nobody may change it."""
    root = CACHE / f"debian-{_digest(_PACKAGES)}"
    if not root.exists():
        shutil.rmtree(unfinished := CACHE / "unfinished", ignore_errors=True)
        CACHE.mkdir(parents=True, exist_ok=True)
        options = ["--quiet", "--variant=minbase", f"--include={_PACKAGES}"]
        subprocess.run(["mmdebstrap", *options, "bookworm", unfinished], check=True)
        unfinished.rename(root)
    return root


def download_wheels(checkout):
    """Put all that is needed to install this version of Trizone into `WHEELS`."""
    project, constraints = tomllib.loads((checkout / "pyproject.toml").read_text()), checkout / "constraints.txt"
    wanted = [*project["project"]["dependencies"], *project["build-system"]["requires"]]
    done = WHEELS / f"has-{_digest(repr(wanted) + constraints.read_text())}"
    if not done.exists():
        options = ["--quiet", "--python-version=3.11", "--only-binary=:all:", f"--constraint={constraints}"]
        subprocess.run([sys.executable, "-m", "pip", "download", *options, f"--dest={WHEELS}", *wanted], check=True)
        done.touch()


def _digest(text):
    return hashlib.sha256(text.encode()).hexdigest()[:12]
