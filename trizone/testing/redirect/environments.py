"""Points each child process of a test suite at the test server, whatever environment it is started with.

It patches the functions that start programs, so that they add AWS's endpoint variables. It also hides the user's
AWS credentials from the suite.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeAlias
from urllib.parse import urlsplit

from trizone.testing.redirect.own_clusters import is_own_cluster
from trizone.testing.redirect.patches import Patches
from trizone.testing.redirect.workers import is_loopback, redirect_workers
from trizone.toolkit.local.aws_environment import CREDENTIAL_FILES, ENDPOINT_VARIABLES, is_hidden, redirection
from trizone.toolkit.local.dummy_profiles import CONFIG, masked_credentials

KEEP_VARIABLE: Final = "TRIZONE_KEEP_ENDPOINT"
"""If this is 1 for a child or for the suite, the child keeps an endpoint on loopback."""
_STARTERS: Final = (
    ("subprocess", "Popen._execute_child", 7),  # also behind asyncio's subprocesses and os.popen
    ("os", "execve", 2),  # also behind the other exec and spawn functions that take an environment
    ("os", "posix_spawn", 2),
    ("os", "posix_spawnp", 2),
    ("os", "execv", None),
    ("os", "system", None),
    ("multiprocessing.util", "spawnv_passfds", None),
)
"""The functions that start a program, each with the position of its argument `env`, if it has one."""
_USUAL_FILES: Final = ("~/.aws/credentials", "~/.aws/config", "~/.boto", "/etc/boto.cfg")
_Method: TypeAlias = Callable[..., Any]


class ChildEnvironments:
    """The patches that redirect child processes while `is_active`.

    A child gets the variables in `keys` unless the suite has set them. `warn` is told when a child
    loses an endpoint on loopback, which may be that of a test's stub.
    """

    def __init__(
        self, endpoint: str, patches: Patches, warn: Callable[[str], None], *, keys: Mapping[str, str]
    ) -> None:
        self.is_active = True
        self._endpoint = endpoint
        self._warn = warn
        self._defaults = dict(keys)
        self._exported: set[str] = set()
        self._has_own_cluster = False
        for module, function, position in _STARTERS:
            patches.wrap(module, function, partial(self._start, position))
        redirect_workers(patches, endpoint, self._worker_changes)

    def export(self) -> None:
        """Update the variables that children inherit, also those that C code starts.

        It uses `os.putenv`, which bypasses `os.environ`, so `os.environ.setdefault` in the suite's imports still works.
        """
        changes = self._changes(os.environ)
        for name in self._exported - changes.keys():
            set_variables({name: os.environ.get(name)})
        for name, value in changes.items():
            os.putenv(name, value)
        self._exported = set(changes)

    def stop(self) -> None:
        """Stop changing the environment of new children."""
        self.is_active = False
        self._defaults = {}
        self.export()

    @contextmanager
    def beside_own_cluster(self) -> Iterator[None]:
        """Let the block's children keep any endpoint on loopback, for a test that has a cluster of its own."""
        before = self._has_own_cluster
        self._has_own_cluster = True
        try:
            yield
        finally:
            self._has_own_cluster = before

    def _start(self, position: int | None, original: _Method, *arguments: Any, **keywords: Any) -> Any:
        """Call one of the `_STARTERS`, with the variables added to its `env` or to the inherited environment."""
        if keywords.get("env") is not None:
            keywords["env"] = self._completed(keywords["env"])
        elif position is not None and position < len(arguments) and arguments[position] is not None:
            arguments = (*arguments[:position], self._completed(arguments[position]), *arguments[position + 1 :])
        else:
            self._warn_of_lost_endpoints(os.environ)
            self.export()
        return original(*arguments, **keywords)

    def _worker_changes(self) -> dict[str, str]:
        self._warn_of_lost_endpoints(os.environ)
        return self._changes(os.environ)

    def _completed(self, environment: Mapping[Any, Any]) -> dict[str, str]:
        texts = {os.fsdecode(name): os.fsdecode(value) for name, value in environment.items()}
        self._warn_of_lost_endpoints(texts)
        return texts | self._changes(texts)

    def _changes(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the variables that a child with this environment lacks."""
        missing = {name: value for name, value in self._defaults.items() if name not in environment}
        if not self.is_active:
            return missing
        if self._has_own_cluster:  # the run's own variables must not outrank the test's AWS_ENDPOINT_URL
            own = {(name, self._endpoint) for name in ENDPOINT_VARIABLES}
            environment = dict(environment.items() - own)
        named = _named_endpoint(environment, ENDPOINT_VARIABLES[0])
        redirected = redirection(environment, named if self._is_trizones(named) else self._endpoint, self._defaults)
        kept = self._other_local_endpoints(environment) if self._keeps_endpoints(environment) else {}
        return missing | redirected | kept

    def _keeps_endpoints(self, environment: Mapping[str, str]) -> bool:
        return self._has_own_cluster or environment.get(KEEP_VARIABLE, os.environ.get(KEEP_VARIABLE)) == "1"

    def _is_trizones(self, url: str) -> bool:
        """Return whether the URL leads to the test server, one of its keys or regions, or a test's own `Cluster`."""
        return is_own_cluster(url) or f"{url}/".startswith(f"{self._endpoint}/")

    def _other_local_endpoints(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the endpoints on loopback that are not Trizone's, by variable."""
        named = {variable: _named_endpoint(environment, variable) for variable in ENDPOINT_VARIABLES}
        return {variable: url for variable, url in named.items() if is_loopback(url) and not self._is_trizones(url)}

    def _warn_of_lost_endpoints(self, environment: Mapping[str, str]) -> None:
        if self.is_active and not self._keeps_endpoints(environment):
            for url in self._other_local_endpoints(environment).values():
                address = urlsplit(url).netloc.rpartition("@")[2]
                self._warn(
                    f"a child process got Trizone's endpoint instead of {address}; {KEEP_VARIABLE}=1 keeps that."
                )


def _named_endpoint(environment: Mapping[str, str], variable: str) -> str:
    return environment.get(variable) or environment.get("AWS_ENDPOINT_URL", "")


@contextmanager
def hidden_keys(patches: Patches) -> Iterator[dict[str, str]]:
    """Replace this process's credentials with dummies, and yield the variables that do so.

    Files and roles stay hidden if a test clears variables.
    """
    patches.wrap("botocore.utils", "IMDSFetcher._assert_enabled", _disable_metadata)
    removed = {name: None for name in os.environ if is_hidden(name)}
    folder = tempfile.mkdtemp(prefix="trizone-profiles-")  # a TemporaryDirectory would end with a forked child
    try:
        keys = masked_credentials(Path(folder), os.environ)
        patches.wrap("botocore.configloader", "raw_config_parse", partial(_parse_instead, _stand_ins(keys)))
        with changed_environment({**removed, **keys}):
            yield keys
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _disable_metadata(original: _Method, fetcher: Any) -> None:
    fetcher._disabled = True
    original(fetcher)


def _stand_ins(keys: Mapping[str, str]) -> dict[str, str]:
    """Return the file to read in place of each of the user's, by real path. Only the configuration is not empty."""
    named_files = [os.environ.get(variable) for variable in CREDENTIAL_FILES]
    stand_ins = {_real_path(file): os.devnull for file in [*_USUAL_FILES, *named_files] if file}
    variable, usual_file = CONFIG
    return stand_ins | {_real_path(os.environ.get(variable) or usual_file): keys[variable]}


def _parse_instead(
    stand_ins: Mapping[str, str], original: _Method, config_filename: Any, *arguments: Any, **keywords: Any
) -> Any:
    """Let botocore parse a configuration file, or its stand-in if it has one."""
    if config_filename is not None:
        config_filename = stand_ins.get(_real_path(config_filename), config_filename)
    return original(config_filename, *arguments, **keywords)


def _real_path(file: str) -> str:
    return os.path.realpath(os.path.expanduser(os.path.expandvars(file)))


@contextmanager
def changed_environment(variables: Mapping[str, str | None]) -> Iterator[None]:
    """Set these variables for the block, as `set_variables` does."""
    before = {name: os.environ.get(name) for name in variables}
    set_variables(variables)
    try:
        yield
    finally:
        set_variables(before)


def set_variables(variables: Mapping[str, str | None]) -> None:
    """Set the variables in `os.environ`, and remove those whose value is None."""
    for name, value in variables.items():
        if value is None:
            os.environ.pop(name, None)
            os.unsetenv(name)
        else:
            os.environ[name] = value
