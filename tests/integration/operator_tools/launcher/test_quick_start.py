"""A user's first test imports only what it needs. A router in its own process imports nothing while it serves."""

import gc
import json
import os
import subprocess
import sys

import pytest

import trizone
from tests.support.sources import ROOT

pytestmark = pytest.mark.extended

HEAVY = (
    *("aiohttp", "amazon", "cryptography", "grpc", "nicegui", "obstore", "prometheus_client", "yaml"),
    *("trizone.cli", "trizone.formats.reader", "trizone.operator_tools.launcher.composition", "trizone.replicator"),
    *(
        "trizone.api.partiql",
        "trizone.router.backups.restore_job",
        "trizone.router.transfers.export_job",
        "trizone.router.apis.dynamodb.update_table",
    ),
)
FIRST_TEST = """
import json, pathlib, sys
from tests.integration.operator_tools.launcher.tables import create_table

def test_first(trizone_client):
    table, key = create_table(trizone_client), {"id": {"S": "a"}}
    trizone_client.put_item(TableName=table, Item=key, ConditionExpression="attribute_not_exists(id)")
    trizone_client.describe_table(TableName=table)
    assert trizone_client.scan(TableName=table)["Count"] == 1
    import trizone.router.admin.request_parts  # as after a slow request
    loaders = {name: type(getattr(module, "__loader__", None)).__name__ for name, module in sys.modules.items()}
    pathlib.Path("loaders.json").write_text(json.dumps(loaders))
    assert trizone_client.execute_statement(Statement=f'SELECT * FROM "{table}"')["Items"] == [key]
"""
FIRST_POLICY = """
import json, logging, sys, threading, trizone
from tests.integration.operator_tools.launcher.tables import create_table

def count_modules(before):
    imported.append(len(sys.modules) - before)
    cluster._loop.call_soon(count_modules, len(sys.modules))

imported, checked = [], threading.Event()
logging.getLogger("trizone.router.admin.policy_watch").addFilter(lambda _: checked.set())
policy = json.dumps({"Statement": {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:Nothing", "Resource": "*"}})
with trizone.Cluster() as cluster:
    client = cluster.client()
    arn = client.describe_table(TableName=create_table(client))["Table"]["TableArn"]
    cluster._loop.call_soon_threadsafe(count_modules, len(sys.modules))
    client.put_resource_policy(ResourceArn=arn, Policy=policy)
    assert checked.wait(60)
print(max(imported), sum(imported))
"""
ROUTER = """
import asyncio, pkgutil, sys
import trizone.router.__main__ as process
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport

async def make():
    settings = process.RouterSettings(cluster_id="any", auto_admins=("admin:1",))
    process.Router(settings, MemoryTransport(MemoryNetwork()), process.SystemClock(), process.SystemRandom())

asyncio.run(make())
loaded = set(sys.modules)
needed = {"prometheus_client.core"}
for package in ("trizone.router", "trizone.api"):
    needed |= {each.name for each in pkgutil.walk_packages(sys.modules[package].__path__, f"{package}.")}
only_for_tools = {"trizone.router.embedding", "trizone.router.introspection", "trizone.api.partiql.mistakes"}
# A router with other regions imports these when it is built.
only_for_regions = {name for name in needed if name.startswith("trizone.router.forwarding")}
print(*needed - only_for_tools - only_for_regions - loaded)
"""


def test_a_first_test_imports_nothing_heavy_and_pytest_does_not_compile_the_cluster(tmp_path):
    (tmp_path / "test_first.py").write_text(FIRST_TEST)
    (tmp_path / "conftest.py").write_text("import trizone.errors\n")
    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
    )
    assert run.returncode == 0, run.stdout
    loaders = json.loads((tmp_path / "loaders.json").read_text())
    assert [name for name in HEAVY if name in loaders] == []
    assert loaders["trizone.errors"] == loaders["trizone.router.service"] == "SourceFileLoader"


def test_the_first_policy_makes_a_test_cluster_import_its_operations_over_many_turns():
    printed = subprocess.check_output([sys.executable, "-c", FIRST_POLICY], cwd=ROOT, text=True)
    most_in_one_turn, total = map(int, printed.split())
    assert 0 < most_in_one_turn < total / 2


@pytest.mark.rotating
def test_a_router_process_has_all_its_modules_before_it_serves():
    assert subprocess.check_output([sys.executable, "-c", ROUTER], text=True).split() == []


def test_a_service_that_calls_nobody_does_not_import_aiohttp():
    script = "import sys, trizone.storagenode.__main__, trizone.autoadmin.__main__, trizone.router.forwarding.forwarder"
    script += f"\n{ROUTER}\nprint(*sys.modules)"
    assert "aiohttp" not in subprocess.check_output([sys.executable, "-c", script], text=True).split()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("words", "unwanted"),
    [
        *((words, "trizone.cli") for words in ("--help", "--version", "stauts")),
        *(
            (f"{name} --help", "trizone.toolkit.client.router_client")
            for name in ("up", "stop", "table", "stack", "trigger")
        ),
        *((f"{name} --help", "asyncio") for name in ("status", "node", "user", "fault", "partition", "console")),
        ("status --help", "trizone.cli.up"),
        ("router --help", "trizone.toolkit.client"),
    ],
)
def test_a_command_imports_only_what_it_needs(words, unwanted):
    script = "import atexit, sys, trizone.__main__ as m\natexit.register(lambda: print(*sys.modules))\nm.main()"
    loaded = subprocess.run(
        [sys.executable, "-c", script, *words.split()], capture_output=True, text=True
    ).stdout.split()
    assert "trizone.toolkit.terminal.arguments" in loaded
    assert unwanted not in loaded


def test_asking_for_the_cluster_again_leaves_the_garbage_collector_alone(monkeypatch):
    first, calls = trizone.Cluster, []
    monkeypatch.setattr(gc, "disable", lambda: calls.append("disable"))
    assert (trizone.Cluster, calls) == (first, [])
