"""Adds fixtures for temporary clusters to pytest, and the option --trizone. See docs/using/fixtures.md.

pytest loads this plugin when Trizone is installed. With --trizone, all DynamoDB calls of an unchanged suite go to a
temporary server. A *seed* is a folder of files that a new cluster loads. A test asks for a cluster like this:

    def test_orders(trizone):
        dynamodb = boto3.resource("dynamodb", endpoint_url=trizone, region_name="us-east-1", ...)
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest

from trizone import _why_unable_to_run

if TYPE_CHECKING:
    from trizone.dax import Dax
    from trizone.faults import Faults
    from trizone.in_process import Cluster
    from trizone.suite import SuiteServer

__all__ = [
    "trizone",
    "trizone_client",
    "trizone_cluster",
    "trizone_dax",
    "trizone_faults",
    "trizone_seed",
    "trizone_server",
]
SEED = "trizone_seed"
_SUITE = "trizone-suite"
_OPTIONS = {
    "trizone": "send all DynamoDB calls of botocore and aiobotocore to a temporary Trizone",
    "trizone_reset": "like --trizone, and delete the tables that a test has created when it ends",
    "trizone_check": "like --trizone, and then rerun tests under DynamoDB's documented behaviours to find bugs",
    "trizone_ci": "like --trizone, and fail if no request arrives",
}
_SERVER_OPTIONS = {
    "trizone_lenient": "with --trizone, repair table definitions that only moto accepts",
    "trizone_keep_credentials": "with --trizone, let the tests and their children use your AWS keys and profiles",
}
_CHECK_OPTIONS: dict[str, dict[str, Any]] = {
    "report": {"metavar": "FILE", "help": "write the findings of --trizone-check as JSON"},
    "sarif": {"metavar": "FILE", "help": "write the findings as SARIF, for the lines of a pull request"},
    "fail_on_race": {"action": "store_true", "help": "let a confirmed race fail the check, as other findings do"},
    "baseline": {"metavar": "FILE", "help": "accept the findings of this earlier report"},
    "only": {"metavar": "KIND@FILE:LINE", "action": "append", "help": "check only this kind, file or line; repeatable"},
}


class _PlainImports:
    """Finds Trizone's modules before pytest does.

    pytest rewrites the assertions in the whole package of a plugin. It ignores the installed bytecode for that, and so
    takes seconds in every new environment, and in every run that cannot write its cache.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        return PathFinder.find_spec(name, path, target) if name.startswith("trizone.") else None


def pytest_addoption(parser: pytest.Parser) -> None:
    """Declare --trizone and its related options, for the command line and the ini file. pytest calls this hook.

    Args:
        parser: pytest's parser of options.
    """
    for name, text in (_OPTIONS | _SERVER_OPTIONS).items():
        parser.getgroup("trizone").addoption(f"--{name.replace('_', '-')}", action="store_true", help=text)
        parser.addini(name, text, type="bool", default=False)
    for name, details in _CHECK_OPTIONS.items():
        parser.getgroup("trizone").addoption(f"--trizone-{name.replace('_', '-')}", **details)


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Exempt Trizone from assertion rewriting, and redirect DynamoDB calls if an option asks for it.

    pytest calls this hook before any conftest.py can import Trizone or call DynamoDB.

    Args:
        early_config: pytest's configuration so far.

    Raises:
        pytest.UsageError: --trizone or --trizone-reset is used on Windows.
    """
    finder = _PlainImports()
    sys.meta_path.insert(0, finder)
    early_config.add_cleanup(lambda: sys.meta_path.remove(finder))
    _redirect_if_asked(early_config, early_config.known_args_namespace)


def pytest_configure(config: pytest.Config) -> None:
    """Declare the markers, and start the redirection if that is still to do. pytest calls this hook.

    Args:
        config: pytest's configuration.

    Raises:
        pytest.UsageError: --trizone or --trizone-reset is used on Windows.
    """
    config.addinivalue_line("markers", f"{SEED}(folder): the seed of this test's trizone_cluster; None for no seed")
    config.addinivalue_line("markers", "trizone_off: leave this test's DynamoDB calls to its mock under --trizone")
    _redirect_if_asked(config, config.option)  # if a conftest.py has loaded this plugin


def _redirect_if_asked(config: pytest.Config, arguments: object) -> None:
    """Register the plugin that sends DynamoDB calls to Trizone, once, if one of the options is set."""
    enabled = {name for name in _OPTIONS if getattr(arguments, name, False) or config.getini(name)}
    given = {name: value for name in _CHECK_OPTIONS if (value := getattr(arguments, f"trizone_{name}", None))}
    if given and "trizone_check" not in enabled:
        raise pytest.UsageError(f"--trizone-{min(given).replace('_', '-')} needs --trizone-check.")
    if enabled and not config.pluginmanager.has_plugin(_SUITE):
        if reason := _why_unable_to_run():
            raise pytest.UsageError(reason)
        if not hasattr(pytest, "StashKey"):
            raise pytest.UsageError(f"--trizone needs pytest 7.0 or later, and this is pytest {pytest.__version__}.")
        from trizone.testing.redirect import pytest_hooks
        from trizone.testing.redirect.pytest_marker import MarkerPlugin
        from trizone.testing.redirect.run import SuiteRun

        chosen = {name for name in _SERVER_OPTIONS if getattr(arguments, name, False) or config.getini(name)}
        run = SuiteRun(
            lenient="trizone_lenient" in chosen,
            keep_credentials="trizone_keep_credentials" in chosen,
            for_ci="trizone_ci" in enabled,
        )
        config.add_cleanup(run.close)
        plugin = pytest_hooks.SuitePlugin(run, _seed, resets="trizone_reset" in enabled)
        config.stash[pytest_hooks.PLUGIN] = plugin
        config.pluginmanager.register(plugin, _SUITE)
        config.pluginmanager.register(pytest_hooks)
        config.pluginmanager.register(MarkerPlugin(run))
        if "trizone_check" in enabled:
            from trizone.testing.check.plugin.pytest_check import register_check

            register_check(config, run, **given)


def _seed(request: pytest.FixtureRequest) -> Path | None:
    """Return the seed's folder from the closest marker, or else the fixture. Both are relative to pytest's root."""
    marker = request.node.get_closest_marker(SEED)
    if marker and len(given := [*marker.args, *marker.kwargs.values()]) != 1:
        raise pytest.UsageError(f"The marker {SEED} takes one folder.")
    try:
        folder = given[0] if marker else request.getfixturevalue(SEED)
    except pytest.FixtureLookupError as error:
        if error.argname != SEED:
            raise
        return None  # the plugin is not loaded, and the test imports only the fixtures that it uses
    return request.config.rootpath / folder if folder else None


@pytest.fixture(scope="session")
def trizone_seed() -> Path | str | None:
    """Return the folder of files that the other fixtures load into each cluster: by default, none.

    Override this fixture to return a path, which is relative to pytest's root directory. The marker `trizone_seed`
    takes precedence for one test's `trizone_cluster`.
    """
    return None


@pytest.fixture(scope="session")
def trizone(request: pytest.FixtureRequest) -> Iterator[str]:
    """Provide the endpoint (http://127.0.0.1:PORT) of one cluster for the whole run, started on first use.

    Args:
        request: pytest's request, through which the seed is found.

    Raises:
        ValueError: The seed cannot be loaded.
    """
    from trizone import Cluster

    with Cluster(seed=_seed(request)) as cluster:
        yield cluster.endpoint


@pytest.fixture
def trizone_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Provide a `Cluster` for this test alone. It shares nothing with the cluster of the `trizone` fixture.

    Args:
        request: pytest's request, through which the seed is found.

    Raises:
        ValueError: The seed cannot be loaded.
        pytest.UsageError: The marker `trizone_seed` does not have exactly one argument.
    """
    from trizone import Cluster

    with Cluster(seed=_seed(request), dax="trizone_dax" in request.fixturenames) as cluster:
        yield cluster


@pytest.fixture
def trizone_dax(trizone_cluster: Cluster) -> Dax:
    """Provide a cache for DAX clients in front of `trizone_cluster`.

    Args:
        trizone_cluster: The test's cluster, which starts with a cache because the test names this fixture.

    Raises:
        RuntimeError: The cluster has no cache, because this fixture was requested only after it had started.
    """
    return trizone_cluster.dax


@pytest.fixture
def trizone_client(trizone_cluster: Cluster) -> Iterator[Any]:
    """Provide a boto3 DynamoDB client of `trizone_cluster`, and close it after the test.

    Args:
        trizone_cluster: The test's cluster.

    Raises:
        ImportError: boto3, which Trizone does not install, is missing.
    """
    client = trizone_cluster.client()
    yield client
    client.close()


@pytest.fixture
def trizone_faults(request: pytest.FixtureRequest) -> Iterator[Faults]:
    """Provide a `Faults` client whose faults end with the test.

    It acts on `trizone_cluster`, or on the cluster of `trizone` if the test uses only that. Under --trizone, a test
    without a cluster of its own gets the faults of the suite's server.

    Args:
        request: pytest's request, which shows the test's other fixtures.

    Raises:
        FaultError: The faults cannot be cleared after the test.
    """
    from trizone.faults import Faults

    if (suite := request.config.pluginmanager.get_plugin(_SUITE)) and (faults := suite.faults(request)):
        yield faults
        return
    if "trizone" in request.fixturenames and "trizone_cluster" not in request.fixturenames:
        faults = Faults(request.getfixturevalue("trizone"))
    else:
        faults = request.getfixturevalue("trizone_cluster").faults
    yield faults
    faults.clear()


@pytest.fixture(scope="session")
def trizone_server() -> SuiteServer:
    """Provide the server of `pytest --trizone`, for example to advance its clock.

    Raises:
        RuntimeError: The tests run without that server.
    """
    from trizone.suite import server

    return server()
