"""Three servers with a real systemd follow the manual, reboot, and serve a table of twice a node's memory limit."""

import asyncio
import json
import mmap
from base64 import b64encode
from random import Random

import pytest

from tests.chaos.harness.load import Load, create_table, under_load, values_found
from tests.chaos.hosts import manual_steps as steps
from tests.chaos.hosts.machine import HOME
from tests.chaos.hosts.manual_steps import CHECK, CONFIG, FILE, FIRST
from tests.chaos.hosts.site import ENDPOINT, booted, change_python, release
from tests.support.call_filter import UNITS
from tests.support.cold_files import evict
from tests.support.sources import ROOT
from tests.support.waiting import eventually_async
from trizone.cluster.system.page_cache import MincoreFile

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]

MEMORY_BYTES = 200 << 20
RANDOM_BYTES = 12_000
"""Those of a value. A large store compresses its items, but not below that."""
ITEMS = 2 * MEMORY_BYTES // RANDOM_BYTES + 1
ON_OVERLAY = "c1"
"""Its file system has no reads that do not wait, so its node needs mincore."""
ALLOW_MINCORE = "[Service]\nSystemCallFilter=mincore\n"
REPRIEVE = "/run/systemd/system/trizone@.service.d"
METRICS_PORTS = {"autoadmin": 7501, "storagenode": 7600, "router": 7700}


@pytest.fixture(params=["94c48c3d", "current"])
def first_version(request, tmp_path):
    return ROOT if request.param == "current" else release(request.param, tmp_path / "release")


@pytest.fixture
def machines(first_version, tmp_path, monkeypatch):  # noqa: ARG001  its download comes first
    with booted(tmp_path, monkeypatch, steps.zones_of(FIRST), without_disk=[ON_OVERLAY]) as (_, made):
        yield made


async def test_servers_reboot_with_a_table_of_twice_a_nodes_memory(machines, first_version):
    operator, servers = machines["db"], [machines[host] for host in FIRST]
    await steps.install_trizone(machines.values(), first_version)
    for server in servers if first_version != ROOT else ():
        # The units of 0.6.0 kill its own nodes after a few page faults. The upgrade takes this away again.
        await server.shell(f"mkdir {REPRIEVE}; printf '{ALLOW_MINCORE}' >{REPRIEVE}/mincore.conf")
    await steps.set_up(machines, FILE, *FIRST)
    client = steps.client_of(operator)
    await create_table(client)
    async with under_load(load := Load(), [client] * 2, seed=1):
        await back_up_by_timer(servers[0])
    assert load.failed == []
    if first_version != ROOT:
        await upgrade(machines)

    for server in servers:
        await server.shell(f"systemctl set-property trizone@storagenode MemoryMax={MEMORY_BYTES}")
    await import_table(operator)
    await reboot(machines)
    await read_table(client)
    assert await values_found(client) == (load.ledger.acknowledged, load.ledger.added)
    await servers[0].shell(CHECK)
    for server in servers:
        stored, cached = sizes_of_stores(server)
        print(f"{server.name} has {stored >> 20} MB of stores, and {cached >> 20} MB of them in memory")
        assert stored > 2 * MEMORY_BYTES > 2 * cached > 0
        has_mincore = first_version == ROOT or server.name != ON_OVERLAY
        assert bool(await pages_fetched(server)) == has_mincore
    if first_version != ROOT:
        await follow_the_remedy(machines[ON_OVERLAY])
    assert "no_prefetch" not in await status(servers[0])
    for server in servers:
        await steps.assert_no_unit_failed(server)


async def status(server):
    return json.loads(await server.shell(f"trizone status --json {CONFIG}"))


async def fetched(server, role, path):
    url = f"http://127.0.0.1:{METRICS_PORTS[role]}{path}"
    program = f"from urllib.request import urlopen; print(urlopen('{url}').read().decode())"
    return await server.shell(f'python3 -c "{program}" 2>/dev/null || echo failed')


async def pages_fetched(server):
    metrics = await fetched(server, "storagenode", "/metrics")
    return float(metrics.partition("\ntrizone_storagenode_pages_read_total ")[2].split()[0])


async def back_up_by_timer(server):
    """The timer makes up for a backup that it has missed."""
    await server.shell(
        "systemctl stop trizone-backup.timer\n"
        "touch --date='2 days ago' /var/lib/systemd/timers/stamp-trizone-backup.timer\n"
        "systemctl start trizone-backup.timer"
    )

    async def has_finished():
        return "Finished" in await server.journal("trizone-backup.service")

    await eventually_async(has_finished, "the timer's backup ends", timeout=180, step=2)
    assert (await server.shell(f"trizone cluster backup --list {CONFIG}")).count("scheduled") == 1


async def upgrade(machines):
    """Follow "From a release before 0.7.0" in docs/running/upgrades.md."""
    servers = [machines[host] for host in FIRST]
    await servers[0].shell(CHECK)
    assert await pythons_of(servers[0]) == {"python3.11"}
    units = " ".join(f"trizone@{role}" for role in METRICS_PORTS)
    for server in servers:
        await server.shell(f"systemctl stop {units}; rm -r {REPRIEVE}; systemctl daemon-reload")
    await change_python(machines.values(), ROOT)
    for server in servers:
        await server.shell(f"systemctl start {units}")
    await servers[0].shell(f"until trizone cluster upgrade finish {CONFIG}; do sleep 1; done")
    await servers[0].shell(CHECK)
    for server in servers:
        assert await pythons_of(server) == {"python3.14"}
        await server.shell("rm -r /opt/trizone/lib/python3.11")
        assert (server.root / "etc/systemd/system/trizone@.service").read_text() == UNITS["released"].read_text()


async def pythons_of(server):
    """Return the names of the programs that its services run."""
    program = 'basename "$(readlink /proc/$(systemctl show --property=MainPID --value trizone@$role)/exe)"'
    return set((await server.shell(f"for role in {' '.join(METRICS_PORTS)}; do {program}; done")).split())


async def restart(server, role):
    if role != "router":
        processes = (await status(server))["processes"]
        (name,) = (each["name"] for each in processes if each["role"] == role and server.name in each["address"])
        await server.shell(f"trizone node can-stop {name} --wait 300 {CONFIG}")
    await server.shell(f"systemctl restart trizone@{role}")

    async def is_in_sync():
        return await fetched(server, role, "/readyz?synced") != "failed\n"

    await eventually_async(is_in_sync, f"the {role} of {server.name} is in sync", timeout=180, step=1)


def value_of(key):
    return b64encode(Random(key).randbytes(RANDOM_BYTES)).decode()


async def import_table(operator):
    with (operator.home / "large.csv").open("w") as file:
        file.write("id,value\n")
        file.writelines(f"item-{number},{value_of(f'item-{number}')}\n" for number in range(ITEMS))
    command = f"trizone table import large.csv --key id --endpoint {ENDPOINT}"
    await operator.shell(steps.with_first_key(operator, command))


def stores_of(server):
    return list(server.state.glob("storagenode/partitions/*/data.mdb"))


async def reboot(machines):
    await asyncio.gather(*(asyncio.to_thread(machine.shut_down) for machine in machines.values()))
    for machine in machines.values():
        evict(path for path in machine.state.rglob("*") if path.is_file())
        assert sizes_of_stores(machine)[1] == 0
    for machine in machines.values():
        machine.boot()
    for machine in machines.values():
        machine.wait_until_booted()
    await machines["a1"].shell(CHECK)


async def read_table(client):
    """Get some items from both leaders and followers, and scan all."""
    for number in Random(1).sample(range(ITEMS), 1000):
        request = {"TableName": "large", "Key": {"id": {"S": f"item-{number}"}}, "ConsistentRead": number % 2 == 0}
        assert (await client.call("GetItem", request))["Item"]["value"]["S"] == value_of(f"item-{number}")
    request, keys = {"TableName": "large"}, set()
    while True:
        page = await client.call("Scan", request)
        assert all(item["value"]["S"] == value_of(item["id"]["S"]) for item in page["Items"])
        keys |= {item["id"]["S"] for item in page["Items"]}
        if "LastEvaluatedKey" not in page:
            break
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"]
    assert len(keys) == ITEMS


def sizes_of_stores(server):
    """Return the bytes of a node's stores, and those of them in the page cache."""
    stored = absent = 0
    for path in stores_of(server):
        stored += (pages := path.stat().st_size // mmap.PAGESIZE)
        absent += len(MincoreFile(str(path), mmap.PAGESIZE).absent(0, pages))
    return stored * mmap.PAGESIZE, (stored - absent) * mmap.PAGESIZE


async def follow_the_remedy(server):
    note = (await status(server))["no_prefetch"]
    assert note["nodes"] == [f"{server.name}.example.com-1"]
    (server.home / "drop-in").write_text(ALLOW_MINCORE)
    edit = note["remedy"].rpartition(": ")[2]
    await server.shell(f"SYSTEMD_EDITOR='cp {HOME}/drop-in' script --quiet --return --command '{edit}' /dev/null")
    await restart(server, "storagenode")
