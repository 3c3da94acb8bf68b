"""Finds the line of a suite that defines a table, so that the summary can name it if the server refuses the table.

This runs among the suite's patches, so it only compares strings.
"""

from __future__ import annotations

import os
import sys
import sysconfig
from types import FrameType
from typing import Final
from urllib.parse import quote

_INSTALLED: Final = (f"{os.sep}site-packages{os.sep}", f"{os.sep}dist-packages{os.sep}")
_OWN_FOLDER: Final = __file__.rsplit(os.sep, 3)[0] + os.sep
_LIBRARIES: Final = ("<", _OWN_FOLDER, sysconfig.get_path("stdlib") + os.sep)
_ROOT: Final = os.path.join(os.getcwd(), "")


def definition_site() -> str:
    """Return the value of `SITE_HEADER` for a request that this thread is sending."""
    sites: list[str] = []
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        file = frame.f_code.co_filename
        if frame.f_code.co_name == "call_fixture_func":  # pytest's caller of fixtures
            break
        if not file.startswith(_LIBRARIES) and not any(folder in file for folder in _INSTALLED):
            sites.append(f"{file.removeprefix(_ROOT)}:{frame.f_lineno}")
        frame = frame.f_back
    fixture = sites[1:][-1:] if frame is not None else []
    return quote("\n".join(sites[:1] + fixture), errors="replace")
