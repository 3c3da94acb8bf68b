"""Asks git for the current commit and the tests that were added lately. Without git or history, there are none."""

import re
import subprocess
from pathlib import Path

RECENT_COMMITS = 50
"""A clone does not know how many of its commits were pushed together."""


def head(root: Path) -> str:
    return _git(root, "rev-parse", "HEAD").strip()


def new_tests(root: Path) -> set[tuple[str, str]]:
    """Return the file and name of each test function that recent commits added, and did not just move or edit."""
    recent = _git(root, "rev-list", "--first-parent", f"--max-count={RECENT_COMMITS + 1}", "HEAD").split()
    patch = _git(root, "diff-index", "--unified=0", recent[-1], "--", "tests/*/test_*.py") if recent else ""
    removed = set(re.findall(r"(?m)^- *(?:async )?def (test_\w+)", patch))
    return {
        (part.partition("\n")[0], name)
        for part in patch.split("\n+++ b/")
        for name in re.findall(r"(?m)^\+ *(?:async )?def (test_\w+)", part)
        if name not in removed
    }


def _git(root: Path, *arguments: str) -> str:
    """Return git's output, or nothing if it fails. A repository above `root` is not asked."""
    command = ["git", "--git-dir=.git", "-c", "safe.directory=*", *arguments]
    try:
        return subprocess.check_output(command, cwd=root, stderr=subprocess.DEVNULL, text=True, errors="replace")
    except FileNotFoundError, subprocess.CalledProcessError:
        return ""
