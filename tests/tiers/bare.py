"""Runs the quick tests that use optional programs, with a broken shim in the place of each. They must pass or skip.

Further arguments go to pytest.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.support.programs import PROGRAMS, write_broken_shims
from tests.support.sources import ROOT, python_files
from tests.tiers.plans import BY_FILE, CLUSTERS, FEW_EXAMPLES, INDEPENDENT, PYTEST

_NAMES = "|".join(map(re.escape, PROGRAMS))
_USE = re.compile(rf"""tests\.support\.programs|(run|_output|_call|Popen|_exec|isolated)\(\s*\[?f?"({_NAMES})[ "]""")


def uses_programs(source: str) -> bool:
    """Return whether a module asks for an optional program, or starts one by its name."""
    return _USE.search(source) is not None


def main(arguments: list[str]) -> int:
    tests = [path for path in python_files("tests") if Path(path).name.startswith("test_")]
    quick = [path for path in tests if path.startswith((*CLUSTERS, *INDEPENDENT))]
    chosen = [path for path in quick if uses_programs((ROOT / path).read_text("utf-8"))]
    command = [*PYTEST, *chosen, *BY_FILE, "-m", "not extended and not slow", FEW_EXAMPLES, *arguments]
    with tempfile.TemporaryDirectory(prefix="shims-") as folder:
        write_broken_shims(Path(folder))
        return subprocess.call(command, env=os.environ | {"PATH": folder + os.pathsep + os.environ["PATH"]})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
