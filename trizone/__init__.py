"""Trizone, a DynamoDB-compatible store that runs as a real cluster.

The modules directly in this package are public, with the names in their `__all__`. Every subpackage is internal, except
for the name `trizone.cluster.Cluster`. See docs/using/public-interface.md.

The database:

    router          serves DynamoDB's API, and keeps no state
    storagenode     stores partitions, and replicates each write
    autoadmin       places, splits and rebuilds partitions
    replicator      joins regions into global tables
    cache           serves DAX clients
    api             parses and validates AWS's requests, for routers and tools alike
    formats         reads and writes the files of imports, exports and templates
    cluster         holds what all services need: settings, the catalog, transports, metrics
    replication     implements Raft, without I/O
    dynamo          defines DynamoDB's data model, without I/O

The tools for testing applications:

    testing         runs an application's tests and handlers on a temporary cluster, and finds its bugs
    scenario        runs a program through timed faults, and judges what it saw

The tools for data and for operators:

    data_tools      imports, exports, copies, backfills and designs tables
    operator_tools  starts a cluster on one machine, backs it up, and collects support bundles

All tools share `toolkit`. Users reach them through `cli`, the command line, and `console`, the web application.
"""

from __future__ import annotations

import sys
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from trizone.in_process import Cluster

__all__ = ["Cluster"]

_OLDEST_PYTHON = (3, 14)
_OPTIONAL_MODULES = ("_ctypes", "_ssl", "zlib")
"""Services and their clients need these, and CPython is built without each whose library the builder lacks."""
_STORAGE_MODULES = (*_OPTIONAL_MODULES, "_zstd")
"""Those that a storage node needs."""


def _lacking(module: str) -> str:
    """Return the message for a module of the standard library that this Python lacks."""
    return (
        f"The Python in {sys.base_prefix} was built without {module.lstrip('_')}, which Trizone needs. "
        "Get another, as with `uv python install 3.14`, and install Trizone again."
    )


def _why_unable_to_run(modules: tuple[str, ...] = _STORAGE_MODULES) -> str:
    """Return why this platform or Python cannot run what needs `modules` and what to do, or "" if it can."""
    if not __path__:  # `trizone run --pytest` has loaded the portable modules, and its own Python runs the server
        return ""
    if sys.platform == "win32":
        return "Trizone does not run natively on Windows: use its container image, or install it in WSL."
    if sys.version_info < _OLDEST_PYTHON:  # installers refuse it, so a clone was updated under its environment
        return (
            f"Trizone now needs Python 3.14, and {sys.prefix} has {sys.version.split()[0]}. "
            "Run `make up` in Trizone's clone, which replaces its .venv, or install Trizone again with Python 3.14."
        )
    return next((_lacking(name) for name in modules if not find_spec(name)), "")


def __getattr__(name: str) -> Any:
    """Import `Cluster` lazily, so that the command line starts faster."""
    if name == "Cluster":
        if reason := _why_unable_to_run():
            raise RuntimeError(reason)
        from trizone.cluster.runtime.imports import without_garbage_collection

        with without_garbage_collection():
            from trizone.in_process import Cluster
        globals()[name] = Cluster  # a second pass would move the caller's garbage to the oldest generation
        return Cluster
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
