"""Competes with a measurement or a test for the CPU."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def busy_core() -> Iterator[None]:
    """Keep one core busy with another process, which ends with this one at the latest."""
    with subprocess.Popen([sys.executable, "-c", f"import os\nwhile os.getppid() == {os.getpid()}: pass"]) as spinner:
        try:
            yield
        finally:
            spinner.kill()
