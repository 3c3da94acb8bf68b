"""Lets an interrupted tier go on where it stopped, as long as nothing that it tests has changed."""

import hashlib
import os
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

from tests.tiers.plans import INDEPENDENT
from tests.tiers.results import Finished, Result
from tests.tiers.summary import NOTHING_SELECTED

TESTS_FAILED = 1
"""The exit status of pytest after a whole run with failures."""
VARIABLE_PREFIXES = ("TRIZONE_", "UPGRADE_FROM", "PYTEST_ADDOPTS")
"""These environment variables change what the tests do."""


def fingerprint(files: Iterable[Path], arguments: Sequence[str]) -> str:
    """Return a name that only runs with the same files, arguments, variables, user and Python share."""
    variables = sorted(each for each in os.environ.items() if each[0].startswith(VARIABLE_PREFIXES))
    contents = [(str(path), hashlib.sha256(path.read_bytes()).digest()) for path in files]
    described = (contents, list(arguments), variables, os.getuid(), sys.version)
    return hashlib.sha256(ascii(described).encode()).hexdigest()[:16]


def finished_tests(selected: Sequence[str], earlier: Sequence[Result]) -> set[str]:
    """Return those of the selected tests that need not run again.

    Tests that may share a cluster are finished only with their whole file. Failed tests run again, because the
    interruption itself may have failed them, and so do skipped ones, because their program may be installed now.
    """
    outcomes = {result.test: result.outcome for result in earlier}
    open_files = {_file_of(test) for test in selected if outcomes.get(test) in (None, "failed")}
    passed = [test for test in selected if outcomes.get(test) == "passed"]
    return {test for test in passed if test.startswith(INDEPENDENT) or _file_of(test) not in open_files}


def with_earlier_failure(stage: Finished, folder: Path) -> Finished:
    """Note in `folder` if the stage came to its end and failed, and return it as failed if it ever did.

    No interruption has caused such a failure, so a luckier second attempt must not hide it.
    """
    note = folder / f"{stage.name}.failed"
    if stage.status == TESTS_FAILED:
        note.touch()
    if note.exists() and stage.status in (0, NOTHING_SELECTED):
        return stage._replace(status=TESTS_FAILED)
    return stage


def _file_of(test: str) -> str:
    return test.partition("::")[0]
