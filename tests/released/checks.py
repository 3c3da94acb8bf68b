"""Runs the scripts in a release's folder."""

import random
import subprocess
import sys
from pathlib import Path

from trizone.toolkit.local.ports import is_free

ROOT = Path(__file__).parents[2]


def run(script, *arguments):
    """The output of a check that succeeded."""
    result = subprocess.run([sys.executable, script, *arguments], cwd=ROOT, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def free_ports(count):
    """The first of `count` consecutive ports, as text. The range is below the ports that the kernel hands out."""
    candidates = random.sample(range(10_000, 20_000), 100)
    return str(next(port for port in candidates if all(map(is_free, range(port, port + count)))))
