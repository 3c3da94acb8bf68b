"""Stories in which a region of a strong table starts again from an older copy of its disks."""

import asyncio
from contextlib import contextmanager, redirect_stderr
from functools import partial
from io import StringIO
from itertools import permutations
from unittest.mock import Mock, patch

from tests.simulation.faults.journals import owned_journals
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.harness.linked_regions import EAST, SOUTH, TABLE, WEST, run
from tests.simulation.regions.strong_steps import (
    REGIONS,
    detach,
    dissolve,
    ids,
    lose,
    make_strong,
    put,
    table_in,
    updates,
)
from tests.support.simulated.process import current_process
from tests.support.waiting import until
from trizone.cli import region_detaching
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.journals import JOURNALS
from trizone.dynamo.keys import HASH_SIZE
from trizone.replicator.strong import refill
from trizone.replicator.strong.journal import OpenJournal
from trizone.replicator.strong.ownership import JournalOwnership
from trizone.replicator.strong.roll_call import JournalRollCall
from trizone.replicator.strong.store import JournalStore
from trizone.replicator.strong.ticks import RegionTicks

LONG_S = 15.0
"""Virtual seconds in which a roll call, a doubt and an election all run out."""
STORIES = {}


def story(function):
    """Register a story, and turn it into a function that runs it."""
    return STORIES.setdefault(function.__name__, partial(run, function, *REGIONS))


def opened(regions, region):
    return next((each.open for each in owned_journals(regions.clusters[region])), None)


def trouble(regions, region):
    return "".join(each.status().trouble for each in owned_journals(regions.clusters[region]))


def is_in(region):
    return current_process().name.startswith(region)


async def says(regions, region, text):
    assert await until(lambda: text in trouble(regions, region), step=0.05), f"{region} does not say {text!r}"


async def write(regions, names, region=EAST, text=""):
    for name in names:
        await regions.call(region, "PutItem", Item={"id": {"S": name}, "text": {"S": text}})


async def trimmed(regions):
    def is_trimmed(journal):
        return journal and journal.voter.leader and journal.log.store.head.first > journal.voter.core.last_position

    is_done = await until(lambda: all(is_trimmed(opened(regions, each)) for each in REGIONS), 40, step=0.05)
    assert is_done, "the journal is not trimmed"


async def begin(regions, names="a", witness=None):
    """Make a table with these items, which EAST leads, and return a copy of each region's disks."""
    await make_strong(regions, *(each for each in (WEST, SOUTH) if each != witness), witness=witness)
    await write(regions, names)
    await trimmed(regions)
    assert opened(regions, EAST).voter.leader == EAST
    return {name: disks_of(cluster) for name, cluster in regions.clusters.items()}


async def restore(regions, copies, *names, keeps_replicator=False, keeps_router=False):
    for name in names:
        cluster = regions.clusters[name]
        kept = [*(cluster.replicators if keeps_replicator else ()), *(cluster.routers if keeps_router else ())]
        for member in cluster.members:
            if member not in kept:
                await member.crash()
        put_disks(cluster, copies[name])
        cluster.start()


async def recovers(regions, expected, replicas=REGIONS):
    """Expect that all three regions vote, and that these replicas have exactly the items."""

    def votes(region):
        journal = opened(regions, region)
        return journal and journal.voter.leader and not journal.voter.silent and not trouble(regions, region)

    await asyncio.sleep(2)  # an owner from before the restore must not count
    is_done = await until(lambda: all(map(votes, REGIONS)), 40, step=0.05)
    assert is_done, f"the regions do not recover: {[trouble(regions, each) for each in REGIONS]}"
    for region in replicas:
        assert await ids(regions, region) == expected, f"{region} has wrong items"


async def serves_nothing(regions, *names):
    await asyncio.sleep(LONG_S)
    for region in names:
        reply = await regions.clients[region].call_once("Scan", {"TableName": TABLE, "ConsistentRead": True})
        assert reply.error == "ServiceUnavailable", f"{region} serves a stale read"


async def detach_by_command(regions, region):
    """Detach the table if `trizone regions detach --unsafe` accepts the region's status, and return its warnings."""
    client = Mock()
    client.run.side_effect = [(region, table_in(regions, region).journal), (region, None)]
    statuses = [each.status() for each in owned_journals(regions.clusters[region])]
    client.links.return_value = {region: Mock(journals=statuses)}
    with redirect_stderr(StringIO()) as warnings:
        region_detaching.detach(client, TABLE, unsafe=True)
    await detach(regions, region)
    return warnings.getvalue()


async def split(regions, region, first_byte):
    table, cut = table_in(regions, region).id, bytes([first_byte]).ljust(HASH_SIZE, b"\0")
    parent = regions.topology(region).partition_for(table, cut).id
    await order_split(regions.clusters[region], f"split-{first_byte}", table, parent, cut)
    assert await until(lambda: regions.topology(region).partition_for(table, cut).low == cut, step=0.05)


@contextmanager
def dropping(is_dropped):
    """Lose the journal's messages for which `is_dropped(receiving region, message)` holds. It may edit the others."""
    send = OpenJournal.send
    with patch.object(OpenJournal, "send", lambda own, *sent: is_dropped(*sent) or send(own, *sent)):
        yield


def without_ticks():
    """Let no old copy be recognized by its ticks, as if it were from the second in which another region left."""
    return patch.object(RegionTicks, "hear", return_value=True)


@contextmanager
def cut_between(regions, *names):
    links = set(permutations(regions.clusters[name].replicators[0].name for name in names))
    regions.network.weather.cut |= links
    yield
    regions.network.weather.cut -= links


async def restore_during(regions, copies, kind, request, *, is_paused=False):
    """Restore WEST's nodes just before its replicator, which notices nothing, sends them a call for the request.

    With `is_paused`, the replicator's clock shows afterwards that no time has passed.
    """
    clock = regions.clusters[WEST].replicators[0].clock
    call_all, is_held, is_restored, is_sent = Executor.call_all, asyncio.Event(), asyncio.Event(), asyncio.Event()
    renew, flush = JournalOwnership.renew, JournalStore.flush

    async def held(executor, calls):
        if is_held.is_set() or not (is_in(WEST) and calls and isinstance(calls[0].operation, kind)):
            return await call_all(executor, calls)
        is_held.set()
        began = clock.boottime()
        await is_restored.wait()
        results = await call_all(executor, calls)
        if is_paused:
            clock.suspend(began - clock.boottime())
        asyncio.get_running_loop().call_later(1.0, is_sent.set)
        return results

    def later(method):
        async def delayed(*arguments, **options):
            if is_in(WEST) and is_held.is_set():
                await is_sent.wait()
            return await method(*arguments, **options)

        return delayed

    with (
        patch.object(Executor, "call_all", held),
        patch.object(JournalOwnership, "renew", later(renew)),
        patch.object(JournalStore, "flush", later(flush)),
    ):
        answer = asyncio.ensure_future(request)
        await is_held.wait()
        await asyncio.sleep(1)
        await restore(regions, copies, WEST, keeps_replicator=True, keeps_router=True)  # or the request would end
        is_restored.set()
        await is_sent.wait()
        await answer


# --- refills ---


@story
async def a_replica_is_refilled_while_the_others_go_on(regions):
    await begin(regions, "abcdefgh")
    await split(regions, WEST, 0x60)
    copies = {WEST: disks_of(regions.clusters[WEST])}
    await split(regions, EAST, 0xA0)
    await write(regions, "aij", text="new")
    for name in "cdefg":
        await regions.call(WEST, "DeleteItem", Key={"id": {"S": name}})
    await trimmed(regions)
    epoch = opened(regions, EAST).voter.core.epoch
    with patch.object(refill, "PAGE_BYTES", 60), patch.object(refill, "WRITE_ROWS", 2):
        await restore(regions, copies, WEST)
        for number in range(20):
            errors = await asyncio.gather(put(regions, SOUTH, "k", str(number)), asyncio.sleep(0.3))
            assert not any(errors)
        await recovers(regions, "abhijk")
    assert opened(regions, EAST).voter.core.epoch == epoch
    expected = await regions.call(EAST, "Scan", ConsistentRead=True)
    await lose(regions, EAST)
    assert await regions.call(WEST, "Scan", ConsistentRead=True) == expected, f"{WEST} has wrong items"


@story
async def the_leader_is_restored_twice_under_its_running_replicator(regions):
    copies = await begin(regions)
    for name, expected in (("b", "ab"), ("c", "abc")):
        await write(regions, name)
        await trimmed(regions)
        await restore(regions, copies, EAST, keeps_replicator=True)
        await recovers(regions, expected)


@story
async def a_replicator_that_knows_a_later_split_asks_for_a_restart(regions):
    copies = await begin(regions)
    await split(regions, WEST, 0x80)
    await write(regions, "bcd", WEST)
    await trimmed(regions)
    await restore(regions, copies, WEST, keeps_replicator=True)
    await asyncio.sleep(LONG_S)
    await says(regions, WEST, "restart its replicators")
    await regions.clusters[WEST].replicators[0].crash()
    await regions.start()
    await recovers(regions, "abcd")


@story
async def a_witness_discards_its_old_entries_and_votes_again(regions):
    await begin(regions, witness=SOUTH)
    await lose(regions, WEST)
    await write(regions, "b" * 40)
    copies = {SOUTH: disks_of(regions.clusters[SOUTH])}
    await regions.start()
    await write(regions, "c")
    await trimmed(regions)
    await restore(regions, copies, SOUTH)
    await recovers(regions, "abc", (EAST, WEST))
    await trimmed(regions)
    journals = regions.topology(SOUTH).internal_table(JOURNALS).id
    hosted = [each for node in regions.clusters[SOUTH].nodes for each in node.hosted_all() if each.table_id == journals]
    is_clean = await until(lambda: {each.partition.applied.items for each in hosted} == {2}, 5, step=0.05)
    assert is_clean, "rows are left beside the head and the owner"
    await lose(regions, EAST)
    is_led = await until(lambda: opened(regions, WEST).voter.leader in (WEST, SOUTH), 10, step=0.05)
    assert is_led, "the witness does not vote"
    assert await ids(regions, WEST) == "abc"


@story
async def two_restored_regions_are_refilled_by_the_third(regions):
    copies = await begin(regions)
    await write(regions, "b")
    await trimmed(regions)
    await restore(regions, copies, EAST, WEST)
    await recovers(regions, "ab")


@story
async def a_refill_says_what_it_needs_and_delays_dissolving(regions):
    copies = await begin(regions, witness=SOUTH)
    await write(regions, "b")
    await trimmed(regions)
    with dropping(lambda _, message: message.HasField("page")):
        await restore(regions, copies, WEST)
        await says(regions, WEST, f"needs a refill from {EAST}")
        assert "needs a refill" in await put(regions, WEST, "x")
        await regions.call(WEST, "UpdateTable", **updates("Delete", EAST, witness=SOUTH))
        await asyncio.sleep(3)
        assert not await put(regions, EAST, "c"), "the restored region stalls the others"
    assert await until(lambda: table_in(regions, EAST) is None, step=0.05)
    assert await ids(regions, WEST) == "abc"


@story
async def a_table_without_a_donor_is_detached(regions):
    copies = await begin(regions, witness=SOUTH)
    await write(regions, "b")
    await trimmed(regions)
    await restore(regions, copies, EAST, WEST)
    await says(regions, EAST, f"needs a refill from {WEST}")
    assert opened(regions, EAST).voter.leader
    assert "mixes old and new items" in await detach_by_command(regions, EAST)
    await write(regions, "c")
    assert await ids(regions, EAST) == "ac"


@story
async def a_write_from_before_the_restore_arrives_after_the_refill(regions):
    copies = await begin(regions)
    applier = opened(regions, WEST).applier
    with patch.object(applier, "write", wraps=applier.write) as written:
        await write(regions, "b", WEST)
    await regions.call(EAST, "DeleteItem", Key={"id": {"S": "b"}})
    await trimmed(regions)
    await restore(regions, copies, WEST, keeps_replicator=True)
    await recovers(regions, "a")
    regions.clusters[WEST].replicators[0].process.start(applier.write(*written.call_args.args))
    await recovers(regions, "a")


@story
async def the_leader_trims_what_it_is_reading_for_a_restored_region(regions):
    copies = await begin(regions)
    leader, read = opened(regions, EAST), JournalStore.read
    with patch.object(type(leader.log), "_trimmable", 0):
        await write(regions, "b")
        assert await until(lambda: leader.log.trim_to == leader.log.commit, step=0.05)
        is_reading = asyncio.Event()

        async def slowly(*arguments):
            is_reading.set()
            await asyncio.sleep(1)
            return await read(leader.log.store, *arguments)

        leader.log.store.read = slowly
        await restore(regions, copies, WEST)
        await is_reading.wait()
    await recovers(regions, "ab")
    assert opened(regions, EAST) is leader, "the restored region stalls the others"


# --- calls that are under way during the restore ---


async def evaluate_on_the_restored_table(regions, *, is_paused):
    copies = await begin(regions)
    await write(regions, "a", WEST, "new")
    key = {"id": {"S": "a"}}
    update = {"TableName": TABLE, "Key": key, "UpdateExpression": "SET mark = id"}
    request = regions.clients[WEST].call_once("UpdateItem", update)
    await restore_during(regions, copies, storage_pb2.Evaluate, request, is_paused=is_paused)
    item = (await regions.call(EAST, "GetItem", Key=key, ConsistentRead=True))["Item"]
    assert item["text"] == {"S": "new"}, "the restored region has undone a write"


@story
async def a_write_is_evaluated_on_the_restored_table(regions):
    await evaluate_on_the_restored_table(regions, is_paused=False)


@story
async def a_paused_owner_evaluates_a_write_on_the_restored_table(regions):
    await evaluate_on_the_restored_table(regions, is_paused=True)


@story
async def an_entry_is_applied_to_the_restored_table_before_those_that_it_lacks(regions):
    copies = await begin(regions)
    await lose(regions, SOUTH)
    await write(regions, "b", WEST)
    await restore_during(regions, copies, storage_pb2.RegionalWrite, write(regions, "c"))
    await regions.start()
    await recovers(regions, "abc")


@story
async def the_copy_is_taken_between_flushing_and_applying_an_entry(regions):
    copies = await begin(regions)
    await lose(regions, SOUTH)  # so that no trimming causes a flush
    west = opened(regions, WEST)
    apply = west.applier.write

    async def copy_and_apply(*arguments):
        await asyncio.sleep(1)
        copies[WEST] = disks_of(regions.clusters[WEST])
        await apply(*arguments)

    async def keep_owning(_):
        return await asyncio.sleep(1, True)

    with patch.object(west.applier, "write", copy_and_apply):
        await write(regions, "b", WEST)
    with patch.object(JournalOwnership, "renew", keep_owning):  # a renewal could notice the restore too
        await asyncio.sleep(1)
        head = west.log.store.head
        await asyncio.sleep(2)
        assert west.log.store.head == head, "an idle journal flushes"
        await restore(regions, copies, WEST, keeps_replicator=True)
        await regions.start()
        await asyncio.sleep(LONG_S)
        await recovers(regions, "ab")


# --- votes ---


async def forget_a_write(regions):
    """Leave the item b only in EAST: WEST acknowledges it and is restored, while SOUTH is down."""
    copies = await begin(regions)
    await lose(regions, SOUTH)
    await write(regions, "b")
    await restore(regions, copies, WEST)


@story
async def a_restored_region_waits_for_both_others_and_then_catches_up_without_a_refill(regions):
    await forget_a_write(regions)
    await says(regions, WEST, f"needs an answer from {SOUTH}")
    await lose(regions, EAST, WEST)
    for name in (WEST, SOUTH):
        regions.clusters[name].start()
    await serves_nothing(regions, WEST, SOUTH)
    await says(regions, WEST, f"needs an answer from {EAST} to")
    with dropping(lambda _, message: message.HasField("page")):
        await regions.start()
        await recovers(regions, "ab")


@story
async def a_restored_region_decides_no_election_before_it_has_caught_up(regions):
    copies = await begin(regions)
    await lose(regions, SOUTH)
    await write(regions, "a")
    shared = opened(regions, EAST).log.commit
    await write(regions, "b")
    await restore(regions, copies, WEST)

    def cut_after(position, _, message):
        if message.HasField("append"):
            del message.append.entries[max(0, position - message.append.previous_position) :]

    with dropping(partial(cut_after, shared)):
        with dropping(partial(cut_after, 0)):  # so that the mark is seen before any entry could remove it
            await regions.start()
            await says(regions, WEST, "is catching up")
        assert await until(lambda: opened(regions, WEST).log.commit == shared, step=0.05)
        await lose(regions, EAST)
    await serves_nothing(regions, SOUTH, WEST)
    await says(regions, WEST, "to elect a leader")
    await regions.start()
    await recovers(regions, "ab")


@story
async def a_restored_region_does_not_follow_the_leader_that_it_helped_to_depose(regions):
    copies = await begin(regions)
    deposed = opened(regions, EAST).voter.core.leading
    with cut_between(regions, EAST, SOUTH), patch.object(deposed, "has_lost_quorum", return_value=False):
        with cut_between(regions, EAST, WEST):
            await write(regions, "b", SOUTH)
            await restore(regions, copies, WEST)
            await says(regions, WEST, f"needs an answer from {EAST} to")
            await lose(regions, SOUTH)
        await serves_nothing(regions, EAST)
    await regions.start()
    await recovers(regions, "ab")


@story
async def a_follower_attests_the_other_even_after_a_restart(regions):
    copies = await begin(regions)
    for _ in range(3):
        await write(regions, "a")
        await trimmed(regions)
    await lose(regions, SOUTH)
    await write(regions, "b")
    await lose(regions, EAST)
    with without_ticks():
        await restore(regions, copies, WEST)
        regions.clusters[SOUTH].start()
        await asyncio.sleep(LONG_S)
        await regions.start()
        await recovers(regions, "ab")


@story
async def a_loss_that_nobody_attests_is_outvoted(regions):
    with patch.object(JournalRollCall, "add_counts"), without_ticks():  # as in releases up to 0.5.0
        await forget_a_write(regions)
        with dropping(lambda _, message: is_in(EAST) and not message.HasField("vote")):
            await regions.start()
            assert await until(lambda: (west := opened(regions, WEST)) and west.roll_call.is_admitted, step=0.05)
            await asyncio.sleep(4)
        await recovers(regions, "ab")


@story
async def the_short_wait_hears_the_only_region_that_knows(regions):
    with without_ticks():
        await forget_a_write(regions)
        with cut_between(regions, EAST, WEST), cut_between(regions, EAST, SOUTH):
            regions.clusters[SOUTH].start()
            assert await until(lambda: (west := opened(regions, WEST)) and west.roll_call._counts.answered, step=0.05)
            answer = asyncio.ensure_future(put(regions, SOUTH, "a"))
            await asyncio.sleep(3.5)
            assert not opened(regions, WEST).voter.leader, "two regions do not wait"
        await answer
        await recovers(regions, "ab")


async def go_on_without_a_write(regions):
    """Leave the item b only in EAST, which is down, while the others write c."""
    with without_ticks():
        await forget_a_write(regions)
        await lose(regions, WEST)
        opened(regions, EAST).log.save()
        await asyncio.sleep(1)
        await lose(regions, EAST)
        for name in (WEST, SOUTH):
            regions.clusters[name].start()
        await asyncio.sleep(LONG_S)
        await write(regions, "c", SOUTH)


@story
async def a_region_keeps_the_writes_that_the_others_have_gone_on_without(regions):
    await go_on_without_a_write(regions)
    await regions.start()
    await says(regions, EAST, "have lost writes that this one has")
    await asyncio.sleep(5)  # WEST learns that it went back, and recovers
    await detach(regions, EAST)
    await dissolve(regions, SOUTH, EAST, WEST)
    assert (await ids(regions, EAST), await ids(regions, SOUTH)) == ("ab", "ac")


@story
async def a_contradicted_region_lets_the_others_elect_a_leader(regions):
    await go_on_without_a_write(regions)
    with dropping(lambda _, message: message.HasField("submission")):  # WEST keeps its mark
        await regions.start()
        await says(regions, EAST, "have lost writes that this one has")
        await says(regions, WEST, "is catching up")
        await regions.clusters[SOUTH].replicators[0].crash()
    await regions.start()
    assert await until(lambda: not trouble(regions, WEST), 40, step=0.05), "no leader is elected"
    await write(regions, "d", WEST)
    await detach_by_command(regions, EAST)
    assert [await ids(regions, each) for each in REGIONS] == ["ab", "acd", "acd"]


@story
async def two_regions_suffice_after_a_start(regions):
    await begin(regions)
    await lose(regions, *REGIONS)
    for name in (WEST, SOUTH):
        regions.clusters[name].start()
    is_led = await until(lambda: (west := opened(regions, WEST)) and west.voter.leader, 10, step=0.05)
    assert is_led, "two regions do not suffice"
    assert await ids(regions, WEST) == "a"


@story
async def a_copy_from_before_the_table_leaves_the_others_alone(regions):
    await regions.start()
    copies = {WEST: disks_of(regions.clusters[WEST])}
    await begin(regions)
    await restore(regions, copies, WEST)
    await asyncio.sleep(3 * LONG_S)
    assert opened(regions, EAST).voter.silent == [WEST]
    await write(regions, "b", SOUTH)
    await dissolve(regions, EAST, WEST, SOUTH)
    assert await ids(regions, EAST) == "ab"
