"""Imports run one way, pure modules stay pure, and each outside library has its place."""

import ast
import re
import sys
from pathlib import PurePosixPath

import pytest

from tests.support.sources import PACKAGES, imported_modules, module_of, python_files, tree

SERVICES = {"router", "storagenode", "autoadmin", "replicator"}
BASE = {"dynamo", "replication", "cluster"}
LIBRARIES = {"google", "msgspec", "orjson", "prometheus_client"}

# What each package may import besides the standard library and itself. `trizone` is all that has no row of its own.
MAY_IMPORT = {
    "dynamo": {"isal", "msgspec", "orjson"},
    "replication": {"msgspec"},
    "cluster": {
        *BASE,
        *LIBRARIES,
        "_cffi_backend",
        "aiohttp",
        "cryptography",
        "grpc",
        "isal",
        "lmdb",
        "obstore",
        "uvloop",
        "yarl",
        "webencodings",
    },
    "formats": {
        "dynamo",
        "cluster",
        "amazon",
        "compression",
        "isal",
        "msgspec",
        "openpyxl",
        "orjson",
        "yaml",
    },
    "api": {"dynamo", "cluster", "formats", *LIBRARIES, "httptools", "isal"},
    "router": {"dynamo", "cluster", "formats", "api", *LIBRARIES, "uvloop"},
    "storagenode": {*BASE, *LIBRARIES, "compression", "isal", "lmdb", "numpy"},
    "autoadmin": {*BASE, *LIBRARIES, "lmdb"},
    "replicator": {*BASE, *LIBRARIES},
    "migration": {*BASE, *LIBRARIES, "storagenode", "autoadmin"},
    "trizone": {
        *(*BASE, *SERVICES, *LIBRARIES, "formats", "cryptography", "boto3", "botocore", "pytest", "uvloop"),
        *(
            "_pytest",
            "api",
            "fastapi",
            "nicegui",
            "prompt_toolkit",
            "rich",
            "shtab",
            "starlette",
            "uvicorn",
            "webencodings",
        ),
    },
}

# A package's folders, lowest first. Each may import only earlier ones.
LAYERS = {
    "trizone": "dynamo replication cluster formats api router storagenode autoadmin replicator "
    "toolkit cache data_tools operator_tools testing scenario console cli",
    "trizone.cluster": "wire system runtime lmdb catalog security net objects identity encryption archive timekeeping "
    "clients monitoring faults requests blocks consumer",
    "trizone.api": "http shapes partiql tables scaling stacks",
    "trizone.router": "core queueing forwarding jobs reads tables transactions streams backups transfers items "
    "access regions triggers stacks apis admin faults",
    "trizone.storagenode": "core log storage state connections vectors capacity space replicas impairment trimming "
    "transfer splits upkeep feeds serving control",
    "trizone.autoadmin": "catalog consensus plans admission archive calls splits recovery",
    "trizone.toolkit": "terminal local client",
    "trizone.data_tools": "loading design backfill",
    "trizone.operator_tools": "container maintenance backup launcher servers support_bundle",
    "trizone.testing": "handlers embedded redirect server check",
}
# In these, the modules beside the folders wire them together, and are the highest layer. Elsewhere they are shared.
WIRED_AT_THE_TOP = ("trizone.router", "trizone.storagenode", "trizone.testing")
ROUTER_INTERFACE = {"__main__", "embedding", "introspection"}

# Libraries that may be named in these files only.
ONLY_IN = {
    "lmdb": (
        "trizone/cluster/lmdb/build.py",
        "storagenode/storage/integrity/checked_file.py",
        "storagenode/storage/lmdb_store.py",
        "storagenode/storage/lmdb_environment.py",
        "autoadmin/consensus/state.py",
    ),
    "grpc": (
        "trizone/cluster/net/grpc_transport.py",
        "trizone/cluster/net/grpc_security.py",
        "trizone/cluster/net/grpc_channels.py",
    ),
    "cryptography": (
        "trizone/cluster/encryption/envelope.py",
        "trizone/cluster/security/secrets.py",
        "trizone/cluster/security/tls.py",
        "trizone/cluster/security/certificate_dates.py",
        "trizone/toolkit/local/certificate_folder.py",
        "trizone/toolkit/local/certificates.py",
    ),
    "numpy": tuple(f"storagenode/vectors/{name}.py" for name in ("blocks", "results", "scoring")),
    "prompt_toolkit": ("trizone/cli/shell/prompt.py",),
    "rich": ("trizone/toolkit/terminal/cells.py",),
    "obstore": ("trizone/cluster/objects/s3.py",),
    "amazon": ("trizone/formats/ion_values.py",),
    "webencodings": ("trizone/cluster/runtime/text_decoding.py", "trizone/testing/server/pytest_program.py"),
    "openpyxl": ("trizone/formats/sheets/workbooks.py", "trizone/formats/sheets/workbook_parts.py"),
    "aiohttp": ("trizone/cluster/net/http_session.py",),
    "httptools": ("trizone/api/http/connection.py",),
    "isal": (
        "trizone/cluster/archive/encoding.py",
        "trizone/dynamo/checksum.py",
        "storagenode/storage/deflated_rows.py",
        "trizone/api/http/content_coding.py",
        "trizone/formats/streams.py",
        "trizone/formats/export_writer.py",
    ),
    "yaml": ("trizone/formats/templates/document.py",),
    "boto3": ("trizone/in_process.py", "trizone/suite.py"),
    "pytest": (
        "trizone/pytest_plugin.py",
        "trizone/testing/redirect/pytest_hooks.py",
        "trizone/testing/check/plugin/other_plugins.py",
        "trizone/testing/check/plugin/pytest_check.py",
        "trizone/testing/redirect/pytest_marker.py",
    ),
}

# Pure folders, each with the modules that are its shell. Elsewhere a module is pure if its docstring says "Pure".
PURE = {
    "autoadmin/admission": "policy",
    "autoadmin/catalog": "",
    "autoadmin/plans": "",
    "autoadmin/splits": "service",
    "router/access": "guard key_permissions",
    "trizone/api/http": "connection server",
    "trizone/api/tables": "",
    "router/queueing": "gathering request_queue",
    "router/items": "",
    "trizone/api/partiql": "",
    "router/reads": "index_catch_up index_wait journal_calls",
    "trizone/api/shapes": "",
    "router/streams": "",
    "router/tables": "",
    "router/transactions": "coordinator keep_alive",
    "storagenode/capacity": "reporter",
    "storagenode/state": "",
    "storagenode/vectors": "",
    "trizone/testing/check": "session call_sites checked_program monitor observed_cluster origins pytest_check "
    "results watchdog backoff baseline node_hook sarif second_call sources file_guard other_plugins "
    "project_modules write_journal failed_tests deviations saved_files",
    "trizone/cluster/archive": "folder keys later_states",
    "trizone/cluster/catalog": "",
    "trizone/cluster/requests": "detours executor fan_out lane pushed_catalog pages",
    "trizone/console/lab": "charts cost counter_view export keys live own_keys page",
    "trizone/console/model": "",
    "trizone/data_tools/design": "cluster_runs load",
    "trizone/dynamo": "",
    "trizone/replication": "",
    "trizone/scenario/checkers": "history",
    "trizone/formats/templates": "cdk compose dotenv function_code functions images loading nested other_tools plugins "
    "project reading samconfig serverless variables",
}

IMPURE_MODULES = {
    "asyncio", "concurrent", "ctypes", "fcntl", "glob", "grpc", "http", "io",
    "lmdb", "logging", "mmap", "multiprocessing", "os", "pathlib", "random", "secrets",
    "select", "selectors", "shutil", "signal", "socket", "ssl", "subprocess", "tempfile",
    "threading", "time", "urllib", "uuid", "uvloop",
}  # fmt: skip
IMPURE_CALLS = {"open", "print", "input", "exec", "eval"}
CALENDAR_READS = {"now", "utcnow", "today"}


def _is_pure(path: str) -> bool:
    file = PurePosixPath(path)
    if any(file.is_relative_to(folder) and file.stem not in shell.split() for folder, shell in PURE.items()):
        return True
    return bool(re.search(r"\bPure\b", ast.get_docstring(tree(path)) or ""))


def _top_levels(path: str) -> set[str]:
    return {_place(name)[0] for name in imported_modules(tree(path))}


def _place(module: str) -> tuple[str, str]:
    """A module's library or row of `MAY_IMPORT`, and the next part of its name."""
    first, second, third, *_ = [*module.split("."), "", ""]
    return (second, third) if first == "trizone" and second in MAY_IMPORT else (first, second)


def test_our_packages_are_imported_through_trizone_only() -> None:
    """In a checkout `import router` works too, and loads a second copy of each module."""
    bare = set(PACKAGES) - {"trizone"}
    assert not [
        (path, name) for path in python_files() for name in imported_modules(tree(path)) if name.split(".")[0] in bare
    ]


@pytest.mark.parametrize("package", MAY_IMPORT)
def test_a_package_imports_only_what_its_row_allows(package: str) -> None:
    allowed = MAY_IMPORT[package] | {package, "migration"} | set(sys.stdlib_module_names)
    own = [path for path in python_files(*PACKAGES) if _place(module_of(path))[0] == package]
    assert own
    assert not {path: odd for path in own if (odd := _top_levels(path) - allowed)}


@pytest.mark.parametrize("package", LAYERS)
def test_a_folder_imports_only_lower_folders(package: str) -> None:
    layers = LAYERS[package].split()
    upward = []
    for path in python_files(*PACKAGES):
        folder = _part_below(package, module_of(path))
        if folder in ("", "migration") or f"/{folder}/" not in f"/{path}":
            continue
        assert folder in layers, "Give the folder a place in LAYERS."
        imported = {_part_below(package, name) for name in imported_modules(tree(path))} - {""}
        if package not in WIRED_AT_THE_TOP:
            imported &= set(layers)
        upward += [(path, name) for name in imported - set(layers[: layers.index(folder) + 1])]
    assert not upward


def test_a_migration_imports_only_what_its_users_may() -> None:
    migrations = {module_of(path): path for path in python_files("trizone") if path.startswith("trizone/migration/")}
    for path in python_files(*PACKAGES):
        package = _place(module_of(path))[0]
        allowed = MAY_IMPORT[package] | {package, "migration"} | sys.stdlib_module_names
        for used in migrations.keys() & imported_modules(tree(path)):
            assert _top_levels(migrations[used]) <= allowed, (path, used)


def _part_below(package: str, module: str) -> str:
    """Return the name of the package's folder or file that holds the module, or "" if it lies elsewhere."""
    if not module.startswith(f"{package}."):
        return ""
    return module.removeprefix(f"{package}.").partition(".")[0]


def test_tools_import_only_the_routers_interface() -> None:
    imports = [(path, name) for path in python_files("trizone") for name in imported_modules(tree(path))]
    allowed = {"", *ROUTER_INTERFACE}
    assert not [(path, name) for path, name in imports if _part_below("trizone.router", name) not in allowed]


def test_templates_need_only_the_decoder_of_other_packages() -> None:
    paths = [path for path in python_files("trizone") if path.startswith("trizone/formats/templates/")]
    assert set().union(*map(_top_levels, paths)) - sys.stdlib_module_names == {"cluster", "formats", "yaml"}
    of_cluster = {name for path in paths for name in imported_modules(tree(path)) if name.startswith("trizone.cluster")}
    assert all(name.startswith("trizone.cluster.runtime.text_decoding") for name in of_cluster)


def test_only_entry_points_import_the_command_line() -> None:
    others = [path for path in python_files(*PACKAGES) if not re.search(r"^trizone/cli/|/__main__\.py$", path)]
    assert not [path for path in others if ("trizone", "cli") in map(_place, imported_modules(tree(path)))]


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


CLOCK_READERS = (
    "trizone/cluster/runtime/clock.py",
    "trizone/cluster/runtime/cpu.py",
    "trizone/cluster/system/kernel.py",
)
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
        if path not in CLOCK_READERS and _place(module_of(path))[0] != "trizone" and (found := _clock_and_chance(path))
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
