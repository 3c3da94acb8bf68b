"""Installation ignores a failed build of the optional extension, so its errors must show here."""

import shutil
import subprocess
import sysconfig
from pathlib import Path

import pytest

HEADERS = Path(sysconfig.get_path("include"))
SOURCE = Path(__file__).parents[2] / "trizone" / "dynamo" / "_item_scan.c"


@pytest.mark.skipif(
    not shutil.which("cc") or not (HEADERS / "Python.h").exists(),
    reason="needs a C compiler and Python.h (Debian: gcc, python3-dev)",
)
def test_the_extension_compiles_without_warnings():
    # c2x is the name for C23 that Debian 12's gcc and Apple's clang 16 also know.
    command = ["cc", "-fsyntax-only", "-std=c2x", "-Wall", "-Wextra", f"-I{HEADERS}", SOURCE]
    built = subprocess.run(command, capture_output=True, text=True)
    assert (built.returncode, built.stderr) == (0, "")
