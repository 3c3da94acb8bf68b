"""Imports run one way, pure modules stay pure, and each outside library has its place."""

from __future__ import annotations

import ast
import sys

import pytest

from tests.tidy.sources import PACKAGES, imported_modules, python_files, tree

SERVICES = {"router", "storagenode", "autoadmin", "replicator"}

# What each package may import besides the standard library and itself.
MAY_IMPORT = {
    "dynamo": {"isal", "msgspec", "orjson"},
    "replication": {"msgspec"},
    "cluster": {
        "lmdb",
        "obstore",
        "isal",
        *(
            "dynamo",
            "replication",
            "cryptography",
            "grpc",
            "google",
            "msgspec",
            "orjson",
            "prometheus_client",
            "uvloop",
        ),
    },
    "router": {
        "amazon",
        "backports",
        "compression",
        "dynamo",
        "cluster",
        "google",
        "httptools",
        "isal",
        "lark",
        "msgspec",
        "orjson",
        "prometheus_client",
        "uvloop",
    },
    "storagenode": {"dynamo", "replication", "cluster", "google", "lmdb", "msgspec", "orjson", "prometheus_client"},
    "autoadmin": {"dynamo", "replication", "cluster", "google", "lmdb", "msgspec", "orjson", "prometheus_client"},
    "replicator": {"dynamo", "cluster", "google", "msgspec", "orjson", "prometheus_client"},
    "trizone": {
        *PACKAGES,
        *("cryptography", "google", "msgspec", "orjson", "boto3", "botocore", "pytest", "uvloop"),
        *("fastapi", "nicegui", "starlette", "uvicorn"),
    },
}

# Libraries that may be named in these files only.
ONLY_IN = {
    "lmdb": (
        "cluster/lmdb_build.py",
        "storagenode/storage/lmdb_store.py",
        "storagenode/storage/lmdb_environment.py",
        "autoadmin/state.py",
    ),
    "grpc": ("cluster/grpc_transport.py", "cluster/grpc_security.py"),
    "cryptography": ("cluster/sealing.py", "cluster/tls.py", "trizone/certificates.py"),
    "lark": tuple(f"router/partiql/{name}.py" for name in ("build", "faults", "grammar", "terms")),
    "obstore": ("cluster/objects/s3.py",),
    "amazon": ("router/formats/ion_parser.py", "router/formats/ion_rows.py", "router/formats/ion_symbols.py"),
    "httptools": ("router/http_connection.py",),
    "isal": (
        "cluster/archive/encoding.py",
        "dynamo/checksum.py",
        "router/content_coding.py",
        "router/formats/streams.py",
        "router/transfers/export_writer.py",
    ),
    "boto3": ("trizone/in_process.py", "trizone/pytest_plugin.py"),
    "pytest": ("trizone/pytest_plugin.py",),
}

PURE = (
    "trizone/console/model/",
    "dynamo/",
    "replication/",
    "cluster/access.py",
    "cluster/archive/manifest.py",
    "cluster/archive/records.py",
    "autoadmin/archive/needs.py",
    "cluster/ids.py",
    "cluster/load.py",
    "cluster/throttling.py",
    "autoadmin/admission/budgets.py",
    "autoadmin/admission/consumption.py",
    "autoadmin/admission/loads.py",
    "autoadmin/admission/sketches.py",
    "cluster/topology.py",
    "cluster/key_range.py",
    "cluster/partition_record.py",
    "cluster/requests/partition_map.py",
    "cluster/ledger.py",
    "cluster/settlement.py",
    "cluster/convert.py",
    "cluster/requests/call.py",
    "cluster/requests/routing.py",
    "router/access/sigv4.py",
    "router/access/authorization.py",
    "router/asks.py",
    "router/limits.py",
    "router/shapes/validation.py",
    "router/shapes/rules.py",
    "router/tables/table_checks.py",
    "router/tables/table_description.py",
    "router/tables/index_checks.py",
    "router/tables/index_definitions.py",
    "router/tables/index_description.py",
    "router/tables/index_updates.py",
    "router/tables/description_parts.py",
    "router/reads/read_target.py",
    "router/consumed.py",
    "router/plan.py",
    "router/transactions/requests.py",
    "router/reads/pages.py",
    "router/partiql/",
    "autoadmin/actions.py",
    "autoadmin/catalog.py",
    "autoadmin/health.py",
    "autoadmin/jobs.py",
    "autoadmin/record_changes.py",
    "autoadmin/scaling.py",
    "autoadmin/splits/heat.py",
    "autoadmin/splits/orders.py",
    "autoadmin/splits/outcomes.py",
    "autoadmin/splits/triggers.py",
    "autoadmin/user_changes.py",
    "autoadmin/membership.py",
    "autoadmin/performing.py",
    "autoadmin/planner.py",
    "autoadmin/summary.py",
    "autoadmin/plans/",
    "autoadmin/view.py",
    "storagenode/state/partition.py",
    "storagenode/state/commands.py",
    "storagenode/state/writes.py",
    "storagenode/state/writes_command.py",
    "storagenode/state/write_results.py",
    "storagenode/state/multi_writes.py",
    "storagenode/state/items.py",
    "storagenode/state/in_flight.py",
    "storagenode/state/deduplication.py",
    "cluster/requests/writes.py",
    "storagenode/state/operation_ids.py",
    "storagenode/state/query.py",
    "storagenode/state/indexes.py",
    "storagenode/state/index_commands.py",
    "storagenode/followers/index_feed.py",
    "storagenode/state/index_rows.py",
    "storagenode/state/change_readers.py",
    "storagenode/state/transactions.py",
    "storagenode/state/transaction_commands.py",
    "storagenode/state/transaction_marks.py",
    "storagenode/state/transaction_tokens.py",
    "storagenode/state/applying.py",
    "storagenode/state/decisions.py",
    "storagenode/state/streams.py",
    "storagenode/capacity/buckets.py",
    "storagenode/capacity/gate.py",
    "storagenode/capacity/meter.py",
    "storagenode/capacity/meters.py",
    "storagenode/capacity/sampling.py",
    "storagenode/capacity/usage.py",
    "storagenode/storage/store.py",
    "storagenode/storage/layout.py",
    "autoadmin/catalog.py",
    "autoadmin/view.py",
    "autoadmin/actions.py",
    "autoadmin/planner.py",
    "autoadmin/summary.py",
    "autoadmin/plans/",
)

IMPURE_MODULES = {
    "asyncio", "concurrent", "ctypes", "fcntl", "glob", "grpc", "http", "io",
    "lmdb", "logging", "mmap", "multiprocessing", "os", "pathlib", "random", "secrets",
    "select", "selectors", "shutil", "signal", "socket", "ssl", "subprocess", "tempfile",
    "threading", "time", "urllib", "uuid", "uvloop",
}  # fmt: skip
IMPURE_CALLS = {"open", "print", "input", "exec", "eval"}
CALENDAR_READS = {"now", "utcnow", "today"}


def _is_pure(path: str) -> bool:
    return any(path == place or (place.endswith("/") and path.startswith(place)) for place in PURE)


def _top_levels(path: str) -> set[str]:
    return {_package_of(name) for name in imported_modules(tree(path))}


def _package_of(module: str) -> str:
    """The library or the top folder of the repository that holds a module."""
    first, second, *_ = [*module.split("."), ""]
    return second if first == "trizone" and second in PACKAGES else first


def test_our_packages_are_imported_through_trizone_only() -> None:
    """In a checkout `import router` works too, and loads a second copy of each module."""
    bare = set(PACKAGES) - {"trizone"}
    assert not [
        (path, name) for path in python_files() for name in imported_modules(tree(path)) if name.split(".")[0] in bare
    ]


@pytest.mark.parametrize("package", PACKAGES)
def test_a_package_imports_only_what_its_row_allows(package: str) -> None:
    allowed = MAY_IMPORT[package] | {package} | set(sys.stdlib_module_names)
    strangers = {path: odd for path in python_files(package) if (odd := _top_levels(path) - allowed)}
    assert not strangers


def test_services_never_import_each_other() -> None:
    assert all(not MAY_IMPORT[service] & (SERVICES - {service}) for service in SERVICES)


@pytest.mark.parametrize("library", ONLY_IN)
def test_a_library_is_named_in_its_place_only(library: str) -> None:
    users = {path for path in python_files(*PACKAGES) if library in _top_levels(path)}
    assert users <= set(ONLY_IN[library])


def test_pure_modules_have_no_door_to_the_world() -> None:
    doors = {path: found for path in python_files(*PACKAGES) if _is_pure(path) and (found := _doors(path))}
    assert not doors


def _doors(path: str) -> set[str]:
    """Impure modules imported, and impure builtins or calendar reads called.

    `from random import Random` alone is no door: it names the type of a generator that somebody seeded and handed in.
    """
    found = _top_levels(path) & IMPURE_MODULES
    if {name for name in imported_modules(tree(path)) if name.startswith("random")} == {"random", "random.Random"}:
        found.discard("random")
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.Call):
            match node.func:
                case ast.Name(id=name) if name in IMPURE_CALLS:
                    found.add(name)
                case ast.Name(id="Random") if not node.args:
                    found.add("unseeded Random")
                case ast.Attribute(attr=name) if name in CALENDAR_READS:
                    found.add(name)
    return found


@pytest.mark.parametrize(
    ("source", "doors"),
    [
        ("import time", {"time"}),
        ("from os import path", {"os"}),
        ("import asyncio.queues", {"asyncio"}),
        ("def f():\n    from random import random", {"random"}),
        ("open('x')", {"open"}),
        ("datetime.now()", {"now"}),
        ("import math", set()),
        ("from random import Random\ndice: Random", set()),
        ("from random import Random\ndice = Random()", {"unseeded Random"}),
    ],
)
def test_the_search_for_doors_finds_them(source: str, doors: set[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(globals(), "tree", lambda _path: ast.parse(source))
    assert _doors("any.py") == doors


CLOCK_READERS = ("cluster/clock.py", "cluster/cpu.py", "trizone/")
CHANCE = {
    "random.random",
    "random.randint",
    "random.randrange",
    "random.choice",
    "random.getrandbits",
    "random.uniform",
}


def test_nothing_in_the_services_reads_a_clock_or_rolls_a_die_of_its_own() -> None:
    users = {
        path: found
        for path in python_files(*PACKAGES)
        if not path.startswith(CLOCK_READERS) and (found := _clock_and_chance(path))
    }
    assert not users


def _clock_and_chance(path: str) -> set[str]:
    """Uses of `time.…`, or of the `random` module's shared generator."""
    found: set[str] = set()
    for node in ast.walk(tree(path)):
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name):
            name = f"{node.value.id}.{node.attr}"
            if name in CHANCE or (node.value.id == "time" and "time" in _top_levels(path)):
                found.add(name)
    return found
