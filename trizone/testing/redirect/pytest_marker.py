"""The hooks that leave a marked test to its mock. A fixture follows the marker of its test, class or module."""

from __future__ import annotations

from collections.abc import Generator
from functools import partial
from typing import Any

import pytest

from trizone.testing.redirect.run import OFF, SuiteRun


class MarkerPlugin:
    """Turns the redirection off and on."""

    def __init__(self, run: SuiteRun) -> None:
        self._run = run

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Follow the test's marker from now on."""
        self._run.leave_to_mock(_is_marked(item))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Follow it again, since the set-up may have torn down a wider fixture for its next parameter."""
        self._run.leave_to_mock(_is_marked(item))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None, Any, None]:
        """Redirect again after the test."""
        yield
        self._run.leave_to_mock(False)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> Generator[None, Any, None]:
        """Set up and tear down a fixture on the same side, whichever tests come first and last."""
        is_off = _is_marked(request.node)
        before = self._run.leave_to_mock(is_off)
        yield
        self._run.leave_to_mock(before)
        request.addfinalizer(partial(self._run.leave_to_mock, is_off))  # the last finalizer runs first


def _is_marked(node: Any) -> bool:
    owners = (getattr(node, name, None) for name in ("function", "cls"))
    return node.get_closest_marker(OFF) is not None or any(getattr(each, OFF, False) for each in owners)
