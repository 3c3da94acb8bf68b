#!/usr/bin/env python3
"""Prints how well the interpreter that runs this suits Trizone, with 0 as the best.

If Trizone cannot use it, this fails with words that complete a sentence about that interpreter.

`tools/install` asks every Python on the PATH. The rank follows from how each was built, and not from a measurement, so
all clones on a machine choose the same one.
"""

import runpy
import sys
import sysconfig
from pathlib import Path

PACKAGE = runpy.run_path(str(Path(__file__).resolve().parents[1] / "trizone/__init__.py"))
OLDEST_VERSION = PACKAGE["_OLDEST_PYTHON"]
NEWEST_TESTED_VERSION = (3, 14)
OPTIMISED, UNOPTIMISED, UNTESTED = range(3)


def rank(version, prefix, build):
    """Rank a Python by its minor version, its installation prefix and the variables of its build.

    Version managers often compile without profile-guided optimisation, which makes Python up to half slower. Linux
    distributions use it, although Debian does not record that. An untested kind of Python may lack wheels.
    """
    if version > NEWEST_TESTED_VERSION or build.get("Py_GIL_DISABLED") or build.get("Py_DEBUG"):
        return UNTESTED
    if prefix == "/usr" or "--enable-optimizations" in (build.get("CONFIG_ARGS") or ""):
        return OPTIMISED
    return UNOPTIMISED


if __name__ == "__main__":
    if sys.version_info < OLDEST_VERSION:
        sys.exit(f"is Python {sys.version.split()[0]}")
    for module in ("ensurepip", *PACKAGE["_STORAGE_MODULES"]):  # Debian has the first in a package of its own
        try:
            __import__(module)
        except ImportError:
            sys.exit(f"lacks the module {module.lstrip('_')}")
    print(rank(sys.version_info[:2], sys.base_prefix, sysconfig.get_config_vars()))
