"""How a child process finds Trizone's code, and makes sure that it does not outlive its parent."""

from __future__ import annotations

import os
import site
import sys
from pathlib import Path

from trizone.cluster.system.processes import end_with_parent

PARENT_VARIABLE = "TRIZONE_PARENT"
"""Names the launcher's process id in the environment of its children."""


def import_path() -> str:
    """Return the PYTHONPATH with which a child process imports this copy of Trizone.

    A checkout comes first. site-packages is not added, because its packages could then hide the standard library.
    """
    home = Path(__file__).resolve().parents[3]
    own = "" if str(home) in map(os.path.realpath, site.getsitepackages()) else str(home)
    return os.pathsep.join(filter(None, (own, os.environ.get("PYTHONPATH"))))


def die_with_parent() -> None:
    """End this process when the launcher exits for any reason. Does nothing without a launcher.

    The child calls this at startup rather than between fork and exec, so the launcher can use vfork despite its
    threads. A changed parent id shows that the launcher has already exited.
    """
    parent = os.environ.pop(PARENT_VARIABLE, None)
    if parent is None:
        return
    end_with_parent(int(parent))
    if os.getppid() != int(parent):
        sys.exit(1)
