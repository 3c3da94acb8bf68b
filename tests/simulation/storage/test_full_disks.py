"""Full disks in virtual time. Logs, stores and trash all take space on the simulated disk."""

import asyncio
import errno
import logging
from functools import wraps
from inspect import signature
from unittest.mock import patch

import orjson
import pytest

from tests.simulation.harness.charged_stores import charge_stores
from tests.simulation.harness.replicas import damage_checkpoint, follower, leader
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.harness.stores import note_damage
from tests.simulation.identity.world import operator_of
from tests.support.waiting import until
from trizone.api.http.messages import HttpRequest
from trizone.cluster.clients.commands import DiscardStreams
from trizone.storagenode.core.log_errors import LogCorrupt
from trizone.storagenode.metrics import StorageNodeMetrics
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.young_stores import YOUNG_SECONDS
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.storage.trash import TRASH_SECONDS
from trizone.storagenode.transfer.download import Download
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.transfer.intake import Intake

pytestmark = pytest.mark.extended

RESERVE = 128 << 10
SHORT = "short of disk space"
KEY = [{"AttributeName": "id", "KeyType": "HASH"}]
ATTRIBUTES = [{"AttributeName": "id", "AttributeType": "S"}]


def simulated(tables=(TABLE,), **options):
    """Run the test on a cluster with 20 items. Afterwards the disks get space, and everything has to recover."""

    def decorate(story):
        @wraps(story)
        def test(**arguments):
            async def whole(made):
                for member in made.cluster.nodes:
                    charge_stores(member)
                await made.start(tables)
                await made.write(20)
                await asyncio.sleep(YOUNG_SECONDS)  # the stores move to the disk
                await made.settle()
                await story(made, **arguments)
                await free(made)
                assert await put(made) == {}
                await made.settle()
                made.check()
                await made.check_items()

            run(1, whole, disk_reserve_bytes=RESERVE, **options)

        test.__signature__ = signature(story).replace(parameters=list(signature(story).parameters.values())[1:])
        return test

    return decorate


async def call(made, operation, **body):
    """One request without the retries of an SDK."""
    headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode(), b"host": b"simulated"}
    answer = await made.cluster.routers[0].request(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)))
    return orjson.loads(answer.body)


async def put(made, key="probe", table=TABLE):
    return await call(made, "PutItem", TableName=table, Item={"id": {"S": key}, "text": {"S": "x" * 8000}})


async def create(made, name):
    return await call(
        made,
        "CreateTable",
        TableName=name,
        KeySchema=KEY,
        AttributeDefinitions=ATTRIBUTES,
        BillingMode="PAY_PER_REQUEST",
    )


async def load(made, table, count):
    for number in range(count):
        assert await put(made, str(number), table) == {}


async def fill(members, seconds=1.0):
    for member in members:
        member.disk.fill(0)
    await asyncio.sleep(seconds)


async def free(made):
    for member in made.cluster.nodes:
        member.disk.capacity = member.disk.fault = None
    await made.settle()
    await resumed(made)


async def resumed(made):
    nodes = made.cluster.nodes
    assert await until(lambda: not any(each.node.short_of_space for each in nodes), 10)
    await asyncio.sleep(1)


def files(member, folder):
    return [name for name in member.disk.files() if f"/{folder}/" in name]


def stores(member, folder="partitions"):
    return sorted(member.folder.glob(f"{folder}/*"))


def size_of(store):
    return sum(path.stat().st_size for path in store.iterdir())


def trash_metric(member):
    (family,) = (each for each in StorageNodeMetrics(member.node).collect() if each.name.endswith("_trash_bytes"))
    return family.samples[0].value


def elections(made):
    return sum(member.node.elections_won for member in made.cluster.nodes)


@simulated(partitions=3)
async def test_all_disks_full_serve_reads_and_deletes_and_refuse_growth(made):
    before = elections(made)
    await fill(made.cluster.nodes, 5)
    index = {"IndexName": "again", "KeySchema": KEY, "Projection": {"ProjectionType": "ALL"}}
    update = {"AttributeDefinitions": ATTRIBUTES, "GlobalSecondaryIndexUpdates": [{"Create": index}]}
    for reply in await put(made), await create(made, "new"), await call(made, "UpdateTable", TableName=TABLE, **update):
        assert reply["__type"].endswith("#ServiceUnavailable")
        assert SHORT in str(reply)
    assert await call(made, "DeleteItem", TableName=TABLE, Key={"id": {"S": "key-1"}}) == {}
    del made.acknowledged["key-1"]
    await asyncio.sleep(1)
    for consistent in (True, *[False] * 6):
        assert (await call(made, "Scan", TableName=TABLE, ConsistentRead=consistent))["Count"] == 19
    assert elections(made) == before
    await free(made)
    assert "TableDescription" in await create(made, "new")


@simulated()
async def test_a_write_acknowledged_just_before_the_disks_fill_up_can_be_read(made):
    await made.write(2)
    await fill(made.cluster.nodes)
    await made.check_items()


@pytest.mark.rotating
@pytest.mark.parametrize("auto_admin", ["up", "down"])
@simulated(partitions=3)
async def test_partitions_of_one_full_disk_are_led_and_written_elsewhere(made, auto_admin):
    victim = made.cluster.nodes[0]
    assert victim.leads
    if auto_admin == "down":
        await made.cluster.auto_admin.crash()
    await fill([victim], 0)
    await load(made, TABLE, 10)
    assert await until(lambda: not victim.leads, 2)
    assert not await until(lambda: victim.leads, 20, step=0.1), "no leader returns to the full disk"
    await load(made, TABLE, 40)
    assert victim.node.flusher.full
    await asyncio.sleep(1)
    for _ in range(6):
        assert (await call(made, "Scan", TableName=TABLE, Select="COUNT"))["Count"] == 60, "no stale replica answers"
    made.cluster.start()


@simulated()
async def test_a_quota_moves_leaders_although_the_disk_shows_free_space(made):
    victim = made.node(leader(made))
    victim.disk.fault = lambda operation, _: OSError(errno.EDQUOT, "quota") if operation == "allocate" else None
    assert await put(made) == {}
    assert (await made.client.call("Scan", {"TableName": TABLE, "ConsistentRead": True})).body["Count"] == 21
    assert not victim.leads


@simulated()
async def test_a_leader_with_room_refuses_writes_when_both_followers_are_full(made):
    await fill([member for member in made.cluster.nodes if not member.leads])
    assert SHORT in str(await put(made))


@simulated()
async def test_the_first_transaction_succeeds_with_one_full_disk(made):
    await fill(made.cluster.nodes[:1], 2)
    assert "node-a" in str(await create(made, "new"))
    writes = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": key}}}} for key in "ab"]
    assert await call(made, "TransactWriteItems", TransactItems=writes, ClientRequestToken="once") == {}


@simulated()
async def test_the_first_transaction_succeeds_with_one_disk_short_and_a_zone_down(made):
    short, _, down = made.cluster.nodes
    short.disk.fill(RESERVE - 1)
    await down.crash()
    await asyncio.sleep(5)
    short.disk.fill(RESERVE - 1)  # it has freed some of its log
    await asyncio.sleep(5)
    assert "node-a" in str(await create(made, "new"))
    writes = [{"Put": {"TableName": TABLE, "Item": {"id": {"S": key}}}} for key in "ab"]
    assert await call(made, "TransactWriteItems", TransactItems=writes, ClientRequestToken="once") == {}
    down.start()


@simulated(zones=(2, 1, 1), partitions=2)
async def test_new_tables_avoid_a_full_node(made):
    victim = made.node("node-a2")
    older = {each.partition_id for each in victim.hosted_all()}
    await fill([victim])
    await create(made, "new")
    assert await put(made, table="new") == {}
    assert {each.partition_id for each in victim.hosted_all()} <= older
    # Its one older replica with items leaves the full disk too. That of the empty ledger would free nothing.
    assert await until(lambda: (len(made.node("node-a").hosted_all()), len(victim.hosted_all())) == (5, 1), 120)


@simulated()
async def test_a_table_placed_before_the_full_disks_were_reported_waits_quietly(made, caplog):
    await fill(made.cluster.nodes, 0)
    await create(made, "new")
    assert (await call(made, "DescribeTable", TableName="new"))["Table"]["TableStatus"] == "CREATING"
    await asyncio.sleep(0.1)  # the creation of the ledger times out just after the table's, with one warning
    logging.getLogger().addHandler(caplog.handler)
    with caplog.at_level(logging.INFO):
        await asyncio.sleep(5)
    assert not caplog.records
    await made.check_items()
    await free(made)
    assert await put(made, table="new") == {}


@simulated(partitions=3)
async def test_a_replica_that_never_found_space_is_withdrawn_with_its_table(made):
    victim = made.cluster.nodes[0]
    before = stores(victim)
    await fill([victim], 0)
    await create(made, "new")
    await load(made, "new", 6)
    assert "TableDescription" in await call(made, "DeleteTable", TableName="new")
    assert await until(lambda: len(victim.node.topology.partitions) == 6, 5)  # with the ledger
    assert stores(victim) == before


@pytest.mark.rotating
@simulated((TABLE, "large"))
async def test_deleting_the_table_that_filled_the_disks_lets_writes_resume(made):
    for member in made.cluster.nodes:
        member.disk.fill(1 << 20)
    for number in range(200):
        if reply := await put(made, str(number), "large"):
            break
        await asyncio.sleep(0.05)
    assert SHORT in str(reply)
    await fill(made.cluster.nodes)
    await call(made, "DeleteTable", TableName="large")
    await resumed(made)
    assert await put(made) == {}


@pytest.mark.rotating
@simulated((TABLE, "large"))
async def test_a_deleted_tables_stream_stays_on_full_disks_until_it_is_discarded(made):
    stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
    await call(made, "UpdateTable", TableName="large", StreamSpecification=stream)
    await load(made, "large", 90)
    await call(made, "DeleteTable", TableName="large")
    await made.settle()
    assert [len(member.hosted_all()) for member in made.cluster.nodes] == [3] * 3  # with the ledger
    await fill(made.cluster.nodes, 0)
    assert not await until(lambda: any(len(member.hosted_all()) < 3 for member in made.cluster.nodes), 10)
    assert len(await DiscardStreams("large").run(operator_of(made.cluster))) == 1
    assert await until(lambda: all(len(member.hosted_all()) == 2 for member in made.cluster.nodes), 10)
    await resumed(made)
    assert await put(made) == {}


@simulated((TABLE, "large"), log_keep_seconds=90.0)
async def test_delete_table_frees_a_node_whose_log_is_full_too(made):
    await load(made, "large", 90)
    victim = made.cluster.nodes[2]
    await fill([victim])
    await load(made, "large", 20)
    assert victim.node.flusher.full
    await call(made, "DeleteTable", TableName="large")
    assert await until(lambda: not victim.node.short_of_space, 5)


@simulated((TABLE, "older", "newer"))
async def test_the_trash_is_emptied_by_need_and_by_age(made):
    member = made.cluster.nodes[0]
    kept = []
    for table in ("older", "newer"):
        await load(made, table, 30)
        await made.settle()
        await call(made, "DeleteTable", TableName=table)
        await asyncio.sleep(2)
        kept += set(stores(member, "trash")) - set(kept)
    assert trash_metric(member) == sum(map(size_of, kept)) > 60 * 8000
    await fill([member], 3)
    assert stores(member, "trash") == kept[1:]
    assert not member.node.short_of_space
    trash, wall = member.node.space._stores._trash, member.agreed_clock.wall
    trash._wall = lambda: wall() + TRASH_SECONDS - 60
    await asyncio.sleep(2)
    assert trash_metric(member) == size_of(kept[1])
    trash._wall = lambda: wall() + TRASH_SECONDS
    await asyncio.sleep(2)
    assert (stores(member, "trash"), trash_metric(member), member.lives) == ([], 0, 1)


@simulated((TABLE, "gone"))
async def test_a_start_finishes_an_interrupted_drop(made):
    member = made.cluster.nodes[0]
    registry = member.node.registry
    registry._custody.retire = lambda *_: made.cluster.start_work(member.crash())
    await call(made, "DeleteTable", TableName="gone")
    assert await until(lambda: member.down, 2)
    assert len(stores(member)) == 3  # with the ledger
    member.start()
    await made.settle()
    assert (len(stores(member)), len(stores(member, "trash"))) == (2, 1)


@pytest.mark.parametrize("stop", ["clean", "killed"])
@simulated()
async def test_nodes_start_and_serve_reads_on_full_disks(made, stop):
    nodes = made.cluster.nodes
    await fill(nodes)
    for member in nodes:
        if stop == "clean":
            member.stop_cleanly()
        else:
            await member.crash()
    assert await until(lambda: all(member.down for member in nodes), 5)
    await fill(nodes, 0)
    made.cluster.start()
    assert await until(lambda: any(member.leads for member in nodes), 5)
    await made.check_items()


@simulated()
async def test_nodes_keep_their_stores_when_they_lose_power_on_full_disks(made):
    await made.write(100)
    await made.rest()
    nodes = made.cluster.nodes
    for member in nodes:
        await member.crash(power_lost=True)
    before = [store_files(member) for member in nodes]
    await fill(nodes, 0)
    made.cluster.start()
    assert not await until(lambda: any(kept - store_files(each) for kept, each in zip(before, nodes, strict=True)), 5)


def store_files(member):
    """Return the inodes of the node's stores that have a checkpoint."""
    return {(each / "data.mdb").stat().st_ino for each in stores(member) if (each / "checkpoint").exists()}


@pytest.mark.parametrize("writes", [0, 100], ids=["from the log", "from a peer"])
@simulated()
async def test_a_repair_waits_for_space(made, writes):
    await made.write(writes)
    await made.rest()
    victim = made.node(follower(made))
    (hosted,) = victim.hosted_of(TABLE)
    await damage_checkpoint(hosted)
    await fill([victim])
    before = store_files(victim)
    victim.process.call(victim.node.upkeep.repairs.damaged, hosted, Damage.STORE, "a bit flipped")
    await asyncio.sleep(2)
    assert (victim.node.upkeep.repairs.repaired, store_files(victim)) == (0, before)
    victim.disk.capacity = None
    assert await until(lambda: victim.node.upkeep.repairs.repaired == 1, 30)


@pytest.mark.rotating
@pytest.mark.parametrize("folder", ["partitions", "partitions.staged"])
@simulated(zones=(2, 1, 1))
async def test_a_replacement_replica_survives_a_disk_that_fills_up_under_it(made, folder):
    await made.write(100)
    await made.rest()
    await made.rest()
    lost, spare = made.node("node-a"), made.node("node-a2")
    await lost.crash()
    lost.lose_disk()
    charge_stores(lost)
    for member in (lost, spare):
        member.disk.fault = lambda _, path, disk=member.disk: disk.fill(0) if f"/{folder}/" in path else None
    lost.start()
    assert await until(lambda: lost.disk.capacity or spare.disk.capacity, 20)
    await asyncio.sleep(3)
    assert await put(made) == {}
    assert not stores(lost, "partitions.staged") + stores(spare, "partitions.staged")


async def far_behind(made):
    """A follower that is down, and will need a snapshot."""
    victim = made.node(follower(made))
    await victim.crash()
    await made.write(400)
    await made.rest()
    await made.rest()
    return victim


@pytest.mark.rotating
@simulated(tables=(TABLE, "other"))
async def test_a_snapshot_that_cannot_be_installed_does_not_stop_the_checkpoints_of_other_partitions(made):
    victim = await far_behind(made)
    with patch.object(Download, "open", side_effect=OSError(errno.ENOSPC, "No space left")) as restore:
        victim.start()
        assert await until(lambda: restore.called, 20)
        await load(made, "other", 50)
        (other,) = victim.hosted_of("other")
        assert await until(lambda: other.partition.applied.items == 50 and other.store.checkpoints.is_current, 20)


@pytest.mark.rotating
@pytest.mark.parametrize(("free_bytes", "attempts"), [(RESERVE - 1, [4, 16]), (1 << 30, [12, 36])])
@simulated(partitions=12)
async def test_snapshots_that_do_not_fit_hold_up_others_only_on_a_short_disk(made, free_bytes, attempts):
    def own_attempts():
        return [call.args[0] for call in begin.call_args_list if call.args[0] in victim.hosted_of(TABLE)]

    def count():
        """A short disk paces the whole node. Otherwise each partition has its own pace."""
        return begin.call_count if free_bytes < RESERVE else len(own_attempts())

    victim = await far_behind(made)
    with (
        patch.object(victim.disk, "free", return_value=free_bytes),
        patch.object(Intake, "begin", side_effect=OSError(errno.ENOSPC, "No space left")) as begin,
    ):
        victim.start()
        assert await until(lambda: begin.called, 20)
        assert [await asyncio.sleep(seconds) or count() for seconds in (4, 15)] == attempts
        assert await until(lambda: len(own_attempts()) >= 12)
    assert len(set(own_attempts()[:12])) == 12, "each partition gets its turn"
    await made.settle(30)


@pytest.mark.rotating
@simulated()
async def test_a_repair_does_not_use_a_download_that_is_not_installed(made):
    victim, install, repairs = await far_behind(made), Installer._put_in_place, []

    async def after_a_repair(self, fetch, download):
        if not repairs:
            repairs.append(fetch.hosted.events.damaged(fetch.hosted, Damage.STORE, "a bit flipped"))
            await asyncio.sleep(1)
        return await install(self, fetch, download)

    with patch.object(Installer, "_put_in_place", after_a_repair):
        victim.start()
        assert await until(lambda: repairs, 20)


@simulated(log_bytes_max=512 << 10)
async def test_a_log_over_its_bound_is_named_in_the_error(made):
    with patch.object(Schedule, "urgency", return_value=None):
        replies = [await put(made) for _ in range(60)]
    assert "larger than log_bytes_max" in str(replies[-1])


@pytest.mark.slow
@simulated(partitions=900, log_segment_bytes=4 << 20, log_bytes_max=1 << 30)
async def test_more_leaders_than_one_window_of_elections_leave_a_full_disk(made):
    victim, *others = made.cluster.nodes
    await fill([victim], 0)

    def led_elsewhere():
        return sum(hosted.serving for member in others for hosted in member.hosted_of(TABLE))

    assert await until(lambda: led_elsewhere() == 900, 3, step=0.1)


def corrupt_log(member, hosted):
    member.node.upkeep.repairs.log_damaged(hosted, LogCorrupt(1, 0, "a wrong checksum"))


def diverge(_, hosted):
    note_damage(hosted.store)
    hosted.events.damaged(hosted, Damage.DIVERGED, "its sum differs")


@pytest.mark.rotating
@pytest.mark.parametrize("damage", [corrupt_log, diverge])
@simulated()
async def test_a_repair_waits_for_space_rather_than_delete_a_store_that_may_be_intact(made, damage):
    await made.write(400, keys=200)
    await made.rest()
    member = made.node(follower(made))
    (hosted,), before = member.hosted_of(TABLE), store_files(member)
    member.disk.fill(RESERVE + hosted.store.space().live // 2)
    await asyncio.sleep(1)
    member.process.call(damage, member, hosted)
    assert not await until(lambda: store_files(member) != before, 20)
    assert "disk space" in hosted.health.blocking_reason
    await free(made)
    assert await until(lambda: member.node.upkeep.repairs.repaired, 30)
