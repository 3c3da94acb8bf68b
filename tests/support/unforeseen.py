"""Fails a test in which a storage node has contained an unforeseen error, in this process or in one that it started.

Nodes append such errors to a file that the environment names. This module is a plugin of every test run.
"""

import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from trizone.storagenode.replicas.error_log import ERRORS_FILE_VARIABLE


def pytest_configure(config):
    descriptor, path = tempfile.mkstemp(prefix="trizone-errors-")
    os.close(descriptor)
    environment = pytest.MonkeyPatch()
    environment.setenv(ERRORS_FILE_VARIABLE, path)
    config.add_cleanup(Path(path).unlink)
    config.add_cleanup(environment.undo)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown():
    yield
    if errors := _take_errors():
        pytest.fail("a storage node has met unforeseen errors:\n" + "\n".join(errors[:5]), pytrace=False)


@contextmanager
def expecting_errors():
    """Keep the block's errors from failing the test. The yielded list has them afterwards, one line for each."""
    errors = []
    try:
        yield errors
    finally:
        errors += _take_errors()


def _take_errors():
    if not (name := os.environ.get(ERRORS_FILE_VARIABLE)):
        return []
    if lines := Path(name).read_text().splitlines():
        os.truncate(name, 0)
    return lines
