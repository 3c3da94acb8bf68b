"""Compares the output that a page shows with a command's real output."""

import re

_VARYING = re.compile(r"(?<=us-east-1)[abc]|(?<![\w#-])[0-9][0-9,]*(?:\.[0-9]+)? m?s\b|(?<=127\.0\.0\.1:)[0-9]+")
"""What differs between any two runs: which zone leads, times and ports."""


def shape(line, varying=None):
    """Return the line without its alignment, and with a mark in place of all that varies."""
    line = _VARYING.sub("#", line)
    line = re.sub(varying, "#", line) if varying else line
    return " ".join(re.sub("-{2,}", "--", line).split())


def assert_shown(shown, actual, varying=None):
    """Check that the lines of `shown` are those of `actual`, in order. A line `...` stands for any number of lines.

    `varying` is a pattern for more that may differ, such as process ids.
    """
    wanted = [shape(line, varying) for line in shown.splitlines() if line.strip()]
    pattern = "".join("(?:.*\n)*?" if line == "..." else re.escape(line) + "\n" for line in wanted)
    found = "".join(shape(line, varying) + "\n" for line in actual.splitlines() if line.strip())
    assert re.fullmatch(pattern, found), f"The page shows:\n{shown}\nThe real output is:\n{actual}"
