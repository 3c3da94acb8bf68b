"""Keeps reruns out of what other plugins of pytest gather: results, coverage and snapshots.

They write that at the session's end, when undoing a rerun's files is over. Each plugin is optional, and is found by the
names that it had in the versions given here.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from copy import copy
from pathlib import Path
from typing import Any, Final

import pytest

_SILENCED: Final = ("pytest_runtest_logreport", "pytest_exception_interact")
_SESSION_ENDS: Final = ("pytest_sessionfinish", "pytest_terminal_summary", "pytest_unconfigure")
_DECIDING_PACKAGES: Final = ("_pytest", "trizone", "pytest_check")
"""Their hooks for a test's report may decide its outcome."""
_UPDATE_OPTIONS: Final = (
    *("update_snapshots", "update_new_snapshots_only"),  # syrupy 8
    *("snapshot_update", "allow_snapshot_deletion"),  # pytest-snapshot 0.9, snapshottest
    *("regen_all", "force_regen"),  # pytest-regressions 3
)
_COVERAGE_VARIABLES: Final = ("COVERAGE_PROCESS_START", "COVERAGE_PROCESS_CONFIG", "COV_CORE_DATAFILE")
"""With these, a child process measures its coverage."""
_INLINE_SNAPSHOT_STATES: Final = ("inline_snapshot._core._global_state", "inline_snapshot._global_state")


def result_folders(config: pytest.Config) -> list[Path]:
    """Return the folders into which plugins write during a test, and which may lie outside the project."""
    folder = getattr(config.option, "allure_report_dir", None)
    return [config.invocation_params.dir / folder] if folder else []


@contextmanager
def hiding_reruns(config: pytest.Config, reports: list[pytest.TestReport]) -> Iterator[None]:
    """Hide the block's tests from other plugins, and add their reports to `reports`.

    Snapshots are compared with those of the first run, and not updated, so that a fault can fail its test.
    """
    if (syrupy := getattr(config, "_syrupy", None)) and hasattr(syrupy, "flush_snapshot_write_queue"):
        syrupy.flush_snapshot_write_queue()
    with pytest.MonkeyPatch.context() as patch, _without_coverage():
        _silence_hooks(patch, config, reports)
        for name in _UPDATE_OPTIONS:
            if getattr(config.option, name, False):
                patch.setattr(config.option, name, False)
        for name in _COVERAGE_VARIABLES:
            if name in os.environ:
                patch.delenv(name)
        # The fixtures that add properties to the JUnit file do nothing if they do not find it.
        junit_key = getattr(sys.modules.get("_pytest.junitxml"), "xml_key", None)
        if junit_key is not None and junit_key in config.stash:
            patch.setitem(config.stash, junit_key, None)  # type: ignore[arg-type]
        yield


@contextmanager
def hiding_one_rerun(item: pytest.Item) -> Iterator[None]:
    """Give the plugins that remember assertions a memory of their own for this rerun."""
    with pytest.MonkeyPatch.context() as patch:
        if syrupy := getattr(item.config, "_syrupy", None):
            patch.setattr(item.config, "_syrupy", _with_own_containers(syrupy))
        for module in filter(None, map(sys.modules.get, _INLINE_SNAPSHOT_STATES)):
            patch.setattr(module.state(), "snapshots", {})
        # pytest-json-report 1.5 prepares this in a hook that only the first run calls.
        patch.setattr(item, "_json_report_extra", {}, raising=False)
        yield


def _with_own_containers(original: Any) -> Any:
    twin = copy(original)
    vars(twin).update(
        (name, copy(each)) for name, each in vars(original).items() if isinstance(each, list | dict | set)
    )
    return twin


def _silence_hooks(patch: pytest.MonkeyPatch, config: pytest.Config, reports: list[pytest.TestReport]) -> None:
    """Keep the reports of reruns from the plugins that collect them. Subtests report on their own."""
    manager: Any = config.pluginmanager
    original = manager._inner_hookexec

    def execute(name: str, implementations: Any, arguments: dict[str, Any], is_first_only: bool) -> Any:
        if name == "pytest_runtest_logreport":
            reports.append(arguments["report"])
        if name in _SILENCED:
            return []
        kept = [each for each in implementations if not _only_observes(name, each)]
        return original(name, kept, arguments, is_first_only)

    patch.setattr(manager, "_inner_hookexec", execute)


def _only_observes(hook: str, implementation: Any) -> bool:
    """Return whether this implementation of a hook measures coverage, or gathers results for the session's end."""
    package = str(getattr(implementation.function, "__module__", "")).partition(".")[0]
    if hook == "pytest_runtest_makereport" and package not in _DECIDING_PACKAGES:
        return any(hasattr(implementation.plugin, each) for each in _SESSION_ENDS)
    return package == "pytest_cov"


@contextmanager
def _without_coverage() -> Iterator[None]:
    """Pause the measurement of `coverage run`. That of pytest-cov has ended with the first run."""
    measurer = getattr(sys.modules.get("coverage"), "Coverage", None)
    with ExitStack() as stack:
        if measurer is not None and (running := measurer.current()) is not None:
            running.stop()
            stack.callback(running.start)
        yield
