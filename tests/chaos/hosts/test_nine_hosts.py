"""The manual's procedures on nine servers in three zones, under load from boto3 with its default retries.

The cluster starts as release edc96e61 with TLS, authentication and an S3 archive. Encryption comes with the upgrade.
"""

import asyncio
import json
import re
import statistics
import subprocess
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from datetime import datetime
from functools import partial
from pathlib import Path

import pytest

from tests.chaos.harness.http_client import GaveUp
from tests.chaos.harness.load import FILLING, TABLE, Boto3Client, Load, create_table, under_load, values_found
from tests.chaos.harness.report import Report
from tests.chaos.harness.zones import HUB_ADDRESS
from tests.chaos.hosts.servers import ADMINS, INSTALL, NODES, SECRETS, SPARE, ZONE, Servers, host_of, processes_on
from tests.chaos.hosts.site import DELAY_MS, ENDPOINT, block, booted, release
from tests.simulation.checkers.restores import BOUND_S, recovery_request
from tests.support.doc_commands import lines, page
from tests.support.programs import require
from tests.support.seaweed import KEY, SECRET, Seaweed
from tests.support.sources import ROOT
from tests.support.waiting import eventually_async
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.scenario.checkers.ledger import Ledger

pytestmark = [pytest.mark.soak(minutes=10), pytest.mark.timeout(2400)]

WRITERS, WRITES_PER_STEP = 2, 30
ARCHIVE_LAG_S_MAX = 12
"""The most that the loss of all disks may cost, by backups.md."""
ENCRYPTING_S_MAX = 40 + 90 + 10
"""The rewrite on a busy machine, then `log_keep_seconds` and the checks, by encryption.md."""


@pytest.fixture
def old(tmp_path: Path) -> Path:
    return release("edc96e61", tmp_path / "source")


@pytest.fixture
def servers(old: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Servers]:  # noqa: ARG001
    require("weed", "ping")
    with booted(tmp_path, monkeypatch, ZONE) as (network, machines):
        yield Servers(tmp_path, network, machines)


@pytest.fixture
def archive(servers: Servers) -> Iterator[str]:
    """The archive's settings of step 3, for a running S3 server."""
    (folder := servers.data / "s3").mkdir()
    with Seaweed(folder, HUB_ADDRESS) as s3:
        s3.client.create_bucket(Bucket="backups")
        settings = block(INSTALL, "toml", "s3_endpoint").replace("KEY", KEY).replace("SECRET", SECRET)
        yield settings.replace("8333", s3.endpoint.rpartition(":")[2])


async def test_nine_hosts_keep_every_write(servers: Servers, archive: str, old: Path, report: Report) -> None:
    await measure_delay(servers, report)
    key, secret = await install(servers, old, archive)
    authority = str(servers.secrets / "certs/ca.pem")
    with pytest.raises(GaveUp, match="InvalidSignatureException"):
        await Boto3Client(ENDPOINT, key, "wrong", authority).call("ListTables", {})
    client, load = Boto3Client(ENDPOINT, key, secret, authority), Load()
    await create_table(client)
    await client.call("UpdateContinuousBackups", recovery_request(TABLE))
    step = partial(checked, client, load, report)

    async with under_load(load, [client] * WRITERS, seed=1):
        await progress(client, load)
        async with step("upgrade and encrypt"):
            await upgrade(servers, ROOT)
        async with step("add a node"):
            await add_node(servers, ROOT)
        async with step("drain and remove a node"):
            await remove_node(servers)
        async with step("replace a disk"):
            await replace_disk(servers)
        async with step("lose a zone"), zone_down(servers):
            await progress(client, load)
            await create_table(client, "on-two-zones")
            await client.call("UpdateContinuousBackups", recovery_request("on-two-zones"))
        load.stopping, lost = True, time.monotonic()
        await servers.cut_off(*servers.settings)
        servers.erase_disks(*ZONE)
        await servers.launch(*servers.settings)

    restored = await restore(servers)
    assert await faults(client, load, restored - BOUND_S, restored) == []
    assert lost - restored < ARCHIVE_LAG_S_MAX
    report.say(f"lose all disks: restored as of {lost - restored:.2f} s before, of {len(load.acknowledged)} writes")
    await client.call("PutItem", {"TableName": TABLE, "Item": {"id": {"S": "after"}, "filling": {"S": FILLING}}})
    command = block(INSTALL, "sh", "table hot").replace("orders", TABLE)
    await servers.shell(command.replace("=KEY", f"={key}").replace("=SECRET", f"={secret}"))
    assert not holds_plain_items(servers, *ZONE)
    assert not [host for host in ZONE if "Traceback" in await servers.machines[host].journal("trizone*")]


# --- procedures ---


async def install(servers: Servers, version: Path, archive: str) -> list[str]:
    """Returns the access key and secret of a user in the catalog, whom the restore must bring back too."""
    await servers.install(version, *ADMINS, *NODES)
    await servers.shell(block(INSTALL, "sh", "cluster init"), folder=SECRETS)
    for host in (*ADMINS, *NODES):
        servers.configure(host)
    servers.add_settings(archive, *processes_on(*ADMINS))
    await servers.launch(*servers.settings)
    await servers.healthy()
    await servers.shell(block(INSTALL, "sh", "trizone status"))
    await servers.start_balancer()
    return re.findall(r"AWS_\w+=(\S+)", await servers.operate("trizone user create root --admin"))


async def upgrade(servers: Servers, version: Path) -> None:
    assert await servers.gauge("feature_level") < SUPPORTED_LEVEL
    assert holds_plain_items(servers, *NODES)
    await synced(servers, *servers.settings)
    await servers.upgrade(version, *ADMINS, *NODES)
    await servers.shell(block(page("docs/running/encryption.md"), "sh", "key create --file"), folder=SECRETS)
    encrypt(servers, *ADMINS, *NODES)
    leader = await eventually_async(partial(leading_admin, servers), "auto-admin has a leader")
    admins = sorted(servers.names("autoadmin"), key=lambda name: name == leader)
    for name in (*admins, *servers.names("storagenode"), *servers.names("router")):
        await servers.stop(name)
        await servers.launch(name)
        await synced(servers, name)
    await servers.reaches("feature_level", SUPPORTED_LEVEL)
    await shows(servers, "trizone tables", rf"{TABLE} .* on$", timeout=ENCRYPTING_S_MAX, step=2.0)
    assert not holds_plain_items(servers, *NODES)


def encrypt(servers: Servers, *hosts: str) -> None:
    for host in hosts:
        servers.copy("encryption.keys", host)
    setting = block(page("docs/running/encryption.md"), "toml", "encryption_key_file")
    declared = block(page("docs/running/encryption.md"), "toml", "volume_is_encrypted")
    servers.add_settings(f"{setting}\n{declared}", *processes_on(*hosts))


async def add_node(servers: Servers, version: Path) -> None:
    await servers.shell(f"trizone certs issue storagenode {SPARE}", folder=SECRETS)
    await servers.install(version, SPARE)
    servers.configure(SPARE)
    encrypt(servers, SPARE)
    await servers.launch(SPARE)
    await shows(servers, "trizone node list", rf"{SPARE} +zone-a +live +[1-9]")
    await servers.reaches("partitions_changing", 0)


async def remove_node(servers: Servers) -> None:
    node = await busiest(servers, "node-1", "node-4")
    text = page("docs/running/operations.md", "Remove a storage node").replace("us-east-1a-2", node)
    decommission, *_ = (line for line, _ in lines(text))
    assert f"{node} is removed" in await servers.operate(decommission)
    await servers.stop(node)
    del servers.settings[node]
    await servers.healthy()


async def replace_disk(servers: Servers) -> None:
    node = await busiest(servers, "node-2", "node-5")
    former = (await nodes(servers))[node]["id"]
    await servers.cut_off(node)
    servers.erase_disks(node)
    await servers.launch(node)
    await shows(servers, "trizone status", rf"{TABLE} +ok ")

    async def forgotten() -> bool:
        return str(former) not in await servers.operate("trizone node list")

    await eventually_async(forgotten, "the old node's record is gone")
    await servers.healthy()


@asynccontextmanager
async def zone_down(servers: Servers) -> AsyncIterator[None]:
    """The zone of auto-admin's leader goes silent, as in a power cut: nobody is told that its connections are gone."""
    zone = ZONE[host_of(await eventually_async(partial(leading_admin, servers), "auto-admin has a leader"))]
    names = [name for name in servers.settings if ZONE[host_of(name)] == zone]
    hosts = set(map(host_of, names))
    for host in hosts:
        servers.network.partition(host)
    await servers.cut_off(*names)
    yield
    await shows(servers, "trizone status", rf"{TABLE} +degraded ", min(set(ADMINS) - hosts))
    for host in hosts:
        servers.network.heal(host)
    await servers.launch(*names)
    await servers.healthy()
    await synced(servers, *servers.settings)


async def restore(servers: Servers) -> float:
    """Returns the printed time, on the monotonic clock."""
    await servers.healthy()
    printed = await servers.shell(block(page("docs/running/cluster-backups.md"), "sh", "cluster restore --config"))
    (moment,) = re.findall(rf"{TABLE}: restored as of (.*) UTC", printed)
    await shows(servers, "trizone tables", rf"{TABLE} +ACTIVE .* on$")
    await servers.operate("trizone archive verify --read-data")
    return datetime.fromisoformat(f"{moment}Z").timestamp() - time.time() + time.monotonic()


# --- observations ---


async def measure_delay(servers: Servers, report: Report) -> None:
    for source, target in (("node-1", "node-4"), ("node-1", "node-2"), ("node-2", "node-3"), ("node-3", "node-1")):
        ping = ["ping", "-n", "-c", "50", "-i", "0.01", servers.network.address(target)]
        command = ["ip", "netns", "exec", servers.network.namespace(source), *ping]
        printed = await asyncio.to_thread(subprocess.check_output, command, text=True)
        times = [float(each) for each in re.findall(r"time=(\S+)", printed)]
        expected = 0 if ZONE[source] == ZONE[target] else 2 * DELAY_MS
        assert statistics.median(times) >= expected  # wirefilter lets a few packets pass up to 1 ms early
        assert min(times) < expected + DELAY_MS  # a busy machine delays many
        report.say(f"round trip from {ZONE[source]} to {ZONE[target]}: median {statistics.median(times):.2f} ms")


async def shows(servers: Servers, command: str, line: str, host: str = ADMINS[0], **waiting: float) -> None:
    async def shown() -> bool:
        return bool(re.search(f"(?m)^{line}", await servers.operate(command, host)))

    await eventually_async(shown, f"{command} shows {line}", **waiting)


async def synced(servers: Servers, *names: str) -> None:
    for name in names:
        await eventually_async(partial(servers.get, name, "/readyz?synced"), f"{name} is in sync")


async def leading_admin(servers: Servers) -> str | None:
    for name in servers.names("autoadmin"):
        if b"\ntrizone_autoadmin_leads 1" in (await servers.get(name, "/metrics") or b""):
            return name
    return None


async def nodes(servers: Servers) -> dict[str, dict]:
    return {node["name"]: node for node in json.loads(await servers.operate("trizone node list --json"))}


async def busiest(servers: Servers, *names: str) -> str:
    """The node that leads, or else holds, most of the partitions under load."""
    partitions = json.loads(await servers.operate(f"trizone status --json --table {TABLE}"))["partitions"]
    led = Counter(each["leader"] for each in partitions)
    held = Counter(replica["node"] for each in partitions for replica in each["replicas"])
    return max((name for name in names if held[name]), key=lambda name: (led[name], held[name]))


def holds_plain_items(servers: Servers, *hosts: str) -> bool:
    files = (path for host in hosts for path in servers.machines[host].state.glob("storagenode/log/*"))
    return any(FILLING.encode() in path.read_bytes() for path in files)


# --- what clients were promised ---


@asynccontextmanager
async def checked(client: Boto3Client, load: Load, report: Report, name: str) -> AsyncIterator[None]:
    """No request may fail during the block, and no write may be missing after it."""
    began, before = time.monotonic(), len(load.acknowledged)
    yield
    await progress(client, load)
    took = [write.ended - write.began for write in load.acknowledged[before:]]
    report.say(f"{name}: {time.monotonic() - began:.0f} s, {len(took)} writes, the slowest took {max(took):.2f} s")


async def progress(client: Boto3Client, load: Load) -> None:
    """Wait for more writes, and compare the table with all so far."""
    wanted = len(load.acknowledged) + WRITES_PER_STEP

    async def written() -> bool:
        assert load.failed == []
        return len(load.acknowledged) >= wanted

    await eventually_async(written, "writes go on")
    assert await faults(client, load, time.monotonic(), float("inf")) == []


async def faults(client: Boto3Client, load: Load, first: float, last: float) -> list[str]:
    """The table must have each write that was acknowledged before `first`, and none that was sent after `last`.

    Every write raises its item's value by one, so all items are checked as counters.
    """
    items, counters = await values_found(client)
    added = Counter(write.key for write in load.acknowledged if write.ended < first)
    sent = Counter(key for key, began in load.sent if began <= last)
    return Ledger(added=added, perhaps_added=sent - added).faults_of_counters(items | counters)
