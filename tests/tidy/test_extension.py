"""Installation ignores a failed build of the optional extension, so its errors must show here."""

import subprocess
import sysconfig
from pathlib import Path

import pytest

from tests.support.programs import needs

HEADERS = Path(sysconfig.get_path("include"))
SOURCE = Path(__file__).parents[2] / "trizone" / "dynamo" / "_item_scan.c"


@needs("cc")
@pytest.mark.skipif(not (HEADERS / "Python.h").exists(), reason="needs Python.h (Debian: python3-dev)")
def test_the_extension_compiles_without_warnings():
    # c2x is the name for C23 that Debian 12's gcc and Apple's clang 16 also know.
    command = ["cc", "-fsyntax-only", "-std=c2x", "-Wall", "-Wextra", f"-I{HEADERS}", SOURCE]
    built = subprocess.run(command, capture_output=True, text=True)
    assert (built.returncode, built.stderr) == (0, "")
