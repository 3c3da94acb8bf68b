"""Describes the machine and the checkout, without anything that identifies either's owner."""

import datetime
import os
import platform
import re
import subprocess
import time
import tomllib
from importlib.util import find_spec
from pathlib import Path

from bench.figures.record import Setup, Stamp
from bench.figures.sizes import Size
from bench.harness.server import machine_cpu_seconds
from bench.pairs import ROOT

WATCH_S = 1.0
BUSY_CORES = 0.5


def current_setup(size: Size) -> Setup:
    """Describe this machine and version."""
    model = re.search(r"(?m)^model name\s*: (.+)", Path("/proc/cpuinfo").read_text())
    return Setup(
        version=tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"],
        cores=len(os.sched_getaffinity(0)),
        processor=model[1] if model else platform.machine(),
        memory_gib=round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
        python=platform.python_version(),
        has_extension=find_spec("trizone.dynamo._item_scan") is not None,
        size=size,
    )


def current_stamp() -> Stamp:
    """Note the time and the commit, and watch for a moment whether other programs are running."""
    before_s = machine_cpu_seconds()
    time.sleep(WATCH_S)
    was_busy = machine_cpu_seconds() - before_s > BUSY_CORES * WATCH_S
    return Stamp(datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"), _commit(), was_busy)


def _commit() -> str:
    command = ["git", "rev-parse", "--short=8", "HEAD"]
    try:
        return subprocess.check_output(command, cwd=ROOT, text=True, stderr=subprocess.DEVNULL).strip()
    except OSError, subprocess.CalledProcessError:
        return "unknown"
