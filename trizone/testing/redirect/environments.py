"""Gives each child process of a suite the variables that redirect it, whatever environment it is started with."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, TypeAlias

from trizone.testing.redirect.own_clusters import is_own_cluster
from trizone.testing.redirect.patches import Patches
from trizone.toolkit.local.aws_environment import (
    CREDENTIAL_FILES,
    DUMMY_KEY,
    ENDPOINT_VARIABLES,
    NO_OTHER_KEYS,
    is_hidden,
    redirection,
)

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
    """Redirects children while `is_active`. With `hides_keys`, those without a key of the suite's get a dummy."""

    def __init__(self, endpoint: str, patches: Patches, *, hides_keys: bool) -> None:
        self.is_active = True
        self._endpoint = endpoint
        self._defaults = NO_OTHER_KEYS | DUMMY_KEY if hides_keys else {}
        self._exported: set[str] = set()
        for module, function, position in _STARTERS:
            patches.wrap(module, function, partial(self._start, position))

    def export(self) -> None:
        """Update the variables that children inherit, also those that C code starts.

        `os.environ` does not show them, so that `os.environ.setdefault` in the suite's imports still works.
        """
        changes = self._changes(os.environ)
        for name in self._exported - changes.keys():
            set_variables({name: os.environ.get(name)})
        for name, value in changes.items():
            os.putenv(name, value)
        self._exported = set(changes)

    def stop(self) -> None:
        """Leave further children alone."""
        self.is_active, self._defaults = False, {}
        self.export()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Leave the endpoints of the block's children alone."""
        before, self.is_active = self.is_active, False
        try:
            yield
        finally:
            self.is_active = before

    def _start(self, position: int | None, original: _Method, *arguments: Any, **keywords: Any) -> Any:
        if keywords.get("env") is not None:
            keywords["env"] = self._completed(keywords["env"])
        elif position is not None and position < len(arguments) and arguments[position] is not None:
            arguments = (*arguments[:position], self._completed(arguments[position]), *arguments[position + 1 :])
        else:
            self.export()
        return original(*arguments, **keywords)

    def _completed(self, environment: Mapping[Any, Any]) -> dict[str, str]:
        texts = {os.fsdecode(name): os.fsdecode(value) for name, value in environment.items()}
        return texts | self._changes(texts)

    def _changes(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the variables that a child with this environment lacks."""
        missing = {name: value for name, value in self._defaults.items() if name not in environment}
        if not self.is_active:
            return missing
        named = environment.get(ENDPOINT_VARIABLES[0]) or environment.get("AWS_ENDPOINT_URL", "")
        is_kept = is_own_cluster(named) or named.startswith(f"{self._endpoint}/")
        return missing | redirection(environment, named if is_kept else self._endpoint, self._defaults)


@contextmanager
def hidden_keys(patches: Patches) -> Iterator[None]:
    """Replace this process's credentials with dummies. Files and roles stay hidden if a test clears variables."""
    files = [*_USUAL_FILES, *filter(None, map(os.environ.get, CREDENTIAL_FILES))]
    patches.wrap("botocore.configloader", "raw_config_parse", partial(_parse_unless, set(map(_real_path, files))))
    patches.wrap("botocore.utils", "IMDSFetcher._assert_enabled", _disable_metadata)
    with changed_environment({**dict.fromkeys(filter(is_hidden, os.environ)), **NO_OTHER_KEYS, **DUMMY_KEY}):
        yield


def _disable_metadata(original: _Method, fetcher: Any) -> None:
    fetcher._disabled = True
    original(fetcher)


def _parse_unless(hidden: set[str], original: _Method, config_filename: Any, *arguments: Any, **keywords: Any) -> Any:
    is_users = config_filename is not None and _real_path(config_filename) in hidden
    return original(os.devnull if is_users else config_filename, *arguments, **keywords)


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
