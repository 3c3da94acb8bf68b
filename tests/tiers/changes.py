"""Asks git what has changed lately. Without git or history, nothing has."""

import re
import subprocess
from collections import Counter
from pathlib import Path
from typing import NamedTuple

RECENT_COMMITS = 50
"""A clone does not know how many of its commits were pushed together."""


class Changes(NamedTuple):
    """A commit, and how the checkout differs from an earlier one."""

    commit: str = "0"
    files: tuple[str, ...] = ()
    new_tests: frozenset[tuple[str, str]] = frozenset()
    """The file and the name of each added test function."""


def read_changes(root: Path, since: str = "") -> Changes:
    """Compare the tracked files with `since`, or else with the oldest recent commit that the clone has."""
    recent = _git(root, "rev-list", "--first-parent", f"--max-count={RECENT_COMMITS + 1}", "HEAD").split()
    if since and not _git(root, "rev-parse", "--verify", "--end-of-options", f"{since}^{{commit}}"):
        raise SystemExit(f"This checkout has no commit {since}.")
    if not recent:
        return Changes()
    base = since or recent[-1]
    files = _git(root, "diff", "--name-only", "-z", base, "--").split("\0")[:-1]
    patch = _git(root, "diff-index", "--unified=0", base, "--", "tests/*.py")
    return Changes(recent[0], tuple(files), _added_tests(patch))


def _added_tests(patch: str) -> frozenset[tuple[str, str]]:
    """Return the functions that a patch adds, except those that it only moves or gives other parameters."""
    added, balance, file = set(), Counter(), ""
    for line in patch.splitlines():
        if line.startswith("+++ b/"):
            file = line.removeprefix("+++ b/")
        elif found := re.match(r"([+-]) *(?:async )?def (test_\w+)", line):
            sign, name = found.groups()
            balance[name] += 1 if sign == "+" else -1
            if sign == "+":
                added.add((file, name))
    return frozenset((file, name) for file, name in added if balance[name] > 0)


def _git(root: Path, *arguments: str) -> str:
    """Return git's output, or nothing if it fails. A repository above `root` is not asked."""
    command = ["git", "--git-dir=.git", "-c", "safe.directory=*", *arguments]
    try:
        return subprocess.check_output(command, cwd=root, stderr=subprocess.DEVNULL, text=True, errors="replace")
    except FileNotFoundError, subprocess.CalledProcessError:
        return ""
