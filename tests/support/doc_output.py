"""Compares the output that a page shows with a command's real output.

As a program it compares two files, and exits with 1 if they differ. It imports only the standard library.
"""

import os
import re
import sys
from pathlib import Path

_VARYING = re.compile(
    r"""(?<![\w#-])[0-9][0-9,]*(?:\.[0-9]+)?\ m?s\b             # durations
    | [0-9]+\ +(?=127\.0\.0\.1:) | (?<=127\.0\.0\.1:)[0-9]+     # the status's process ids, and ports
    | [0-9]{4}-[0-9]{2}-[0-9]{2}[T\ ][0-9:.]+Z?                 # times
    | (?:/tmp|/dev/shm|/home/you)/\S*                           # folders
    """,
    re.VERBOSE,
)
"""What differs between any two runs."""


def shape(line, varying=None):
    """Return the line without its alignment, and with a mark in place of all that varies."""
    line = _VARYING.sub("#", line)
    line = re.sub(varying, "#", line) if varying else line
    return " ".join(re.sub("-{2,}", "--", line).split())


def assert_shown(shown, actual, varying=None):
    """Check that the lines of `shown` are those of `actual`, in order. A line `...` stands for any number of lines.

    `varying` is a pattern for more that may differ, such as an id.
    """
    wanted = [shape(line, varying) for line in shown.splitlines() if line.strip()]
    pattern = "".join("(?:.*\n)*?" if line == "..." else re.escape(line) + "\n" for line in wanted)
    found = "".join(shape(line, varying) + "\n" for line in actual.splitlines() if line.strip())
    assert re.fullmatch(pattern, found), f"The page shows:\n{shown}\nThe real output is:\n{actual}"


if __name__ == "__main__":
    try:
        assert_shown(*(Path(name).read_text(encoding="utf-8") for name in sys.argv[1:]), os.environ.get("VARYING"))
    except AssertionError as error:
        sys.exit(str(error))
