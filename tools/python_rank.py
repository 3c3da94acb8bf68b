#!/usr/bin/env python3
"""Prints how well the interpreter that runs this suits Trizone, with 0 as the best. Fails if Trizone cannot use it.

`tools/install` asks every Python on the PATH. The rank follows from how each was built, and not from a measurement, so
all clones on a machine choose the same one.
"""

import sys
import sysconfig

OLDEST_VERSION = (3, 14)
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
        sys.exit(1)
    import ensurepip  # noqa: F401  (Debian has it in a package of its own)

    print(rank(sys.version_info[:2], sys.base_prefix, sysconfig.get_config_vars()))
