"""Implements the marker `trizone_off`, whose tests use their own mock, such as moto, instead of the test server.

A fixture follows the marker of its test, class or module.
"""

from __future__ import annotations

from collections.abc import Generator
from functools import partial
from typing import Any

import pytest

from trizone.testing.redirect.run import OFF, SuiteRun


class MarkerPlugin:
    """The pytest plugin that turns the redirection to the test server off for marked tests, and on for others."""

    def __init__(self, run: SuiteRun) -> None:
        self._run = run

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Follow the test's marker from now on."""
        self._run.leave_to_mock(_is_marked(item))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Apply the test's marker again, just before its body runs.

        The set-up may have torn down a parametrized fixture of a wider scope, whose finalizer applies its own marker.
        """
        self._run.leave_to_mock(_is_marked(item))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None, Any, None]:
        """Redirect again after the test."""
        yield
        self._run.leave_to_mock(False)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> Generator[None, Any, None]:
        """Apply the same marker to a fixture's set-up and teardown, whichever tests come first and last."""
        is_off = _is_marked(request.node)
        before = self._run.leave_to_mock(is_off)
        yield
        self._run.leave_to_mock(before)
        request.addfinalizer(partial(self._run.leave_to_mock, is_off))  # the last finalizer runs first


def _is_marked(node: Any) -> bool:
    """Return whether the node has the marker, or its function or class has the attribute of that name."""
    owners = (getattr(node, name, None) for name in ("function", "cls"))
    return node.get_closest_marker(OFF) is not None or any(getattr(each, OFF, False) for each in owners)
