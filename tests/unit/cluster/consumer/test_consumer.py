"""The consumer's timing and bounds, under virtual time and against a host in memory."""

import asyncio
import functools
from itertools import count

import orjson
import pytest
from msgspec.structs import replace

from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.consumer import lease, term
from trizone.cluster.consumer.consumer import StreamConsumer
from trizone.cluster.consumer.ports import InjectedFaults, Listing, ShardRecords
from trizone.cluster.consumer.remote import RemoteHost, answer
from trizone.cluster.runtime.clock import Trust
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.triggers.batches import Raised, Record, Returned
from trizone.dynamo.triggers.cursor import ShardInfo
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress

CLOCK = SimulatedClock()
OWNERS = count()


class World:
    """A host with open shards, and a sink that runs `function`. `calls` has the time and the event of each."""

    def __init__(self, shards=1, **options):
        self.current = EventSourceMapping("u", "arn:table/t/stream/s", "f", **options)
        self.records = {str(number): [] for number in range(shards)}
        self.progress, self.failures, self.calls = MappingProgress(version=1), [], []
        self.function = lambda _event: Returned(b'{"state":{}}')
        self.parent, self.closed = "", []
        self.call_s, self.trimmed, self.faults, self.read_bytes = 0.0, 0, None, 0

    def write(self, number=1, shard="0", size=0):
        for at in range(len(self.records[shard]), len(self.records[shard]) + number):
            shown = {"n": at, "padding": "x" * size}
            self.records[shard].append(Record.of(f"{at:06d}", int(CLOCK.wall() * 1000), b"%d" % at, shown))

    def start(self, can_save=lambda: True):
        async def send(method, body):
            await asyncio.sleep(0.001)
            if method == "save" and not can_save():
                raise unavailable("cut off")
            return await answer(self, method, body)

        consumer = StreamConsumer(RemoteHost(send), self, CLOCK, lambda: f"owner {next(OWNERS)}")
        return consumer, asyncio.ensure_future(consumer.run())

    def batches(self):
        return [[record["n"] for record in event["Records"]] for _, event in self.calls]

    async def deliver(self, batch):
        self.calls.append((CLOCK.boottime(), event := orjson.loads(batch.event())))
        await asyncio.sleep(self.call_s)
        return self.function(event)

    async def mapping(self, known):
        await until(lambda: self.current != known, 10)
        return self.current

    async def shards(self):
        heads = {shard: f"{len(records):06d}" for shard, records in self.records.items()}
        return Listing([*self.closed, *(ShardInfo(shard, self.parent, head) for shard, head in heads.items())])

    async def read(self, shard, position, limit):
        start = max(int(position or 0), self.trimmed)
        found = self.records[shard][start : start + limit]
        self.read_bytes += sum(len(record.json) for record in found)
        end, trimmed = start + len(found), bool(position) and int(position) < self.trimmed
        lacks_start, is_faulty = not position and self.trimmed > 0, self.faults is not None
        return ShardRecords(found, f"{end:06d}", end == len(self.records[shard]), trimmed, is_faulty, lacks_start)

    async def wait(self, shard, position, seconds):
        return await until(lambda: len(self.records[shard]) > int(position), seconds)

    async def load(self):
        return self.progress

    async def save(self, progress, holder):
        stored = self.progress
        fits = stored.owner == holder and stored.version < progress.version
        if fits := fits if holder else stored.version == progress.version - 1:
            self.progress = progress
        return fits

    async def add_failure(self, failure):
        self.failures.append(failure)

    async def injected(self):
        return self.faults


def virtual(test):
    return functools.wraps(test)(lambda *arguments, **options: run_virtual(test(*arguments, **options)))


@virtual
async def test_a_batch_leaves_when_it_is_full_or_its_window_is_over():
    world = World(batch_size=3, batching_window_s=5)
    world.start()
    for _ in range(4):
        await asyncio.sleep(1)
        world.write()
    await asyncio.sleep(20)
    assert world.batches() == [[0, 1, 2], [3]]
    assert [round(time) for time, _ in world.calls] == [3, 9]


@virtual
async def test_a_tumbling_window_passes_its_state_on_and_ends_without_further_records():
    world = World(tumbling_window_s=10)
    world.function = lambda event: Returned(
        b'{"state":{"n":%d}}' % (event["state"].get("n", 0) + len(event["Records"]))
    )
    world.start()
    await asyncio.sleep(10.5 - CLOCK.wall() % 10)
    for pause in (1, 9, 30):
        world.write(2)
        await asyncio.sleep(pause)
    seen = [(len(event["Records"]), event["state"], event["isFinalInvokeForWindow"]) for _, event in world.calls]
    assert seen == [(2, {}, False), (2, {"n": 2}, False), (0, {"n": 4}, True), (2, {}, False), (0, {"n": 2}, True)]
    assert world.calls[2][1]["window"]["end"] == world.calls[3][1]["window"]["start"]
    assert world.progress.positions == {"0": "000006"}


@pytest.mark.parametrize(("state", "last"), [(b'{"state":"%b"}' % (b"x" * 2**20), "early"), (b"{}", "failed")], ids=len)
@virtual
async def test_a_state_that_is_too_large_or_missing(state, last):
    world = World(tumbling_window_s=900, retries_max=0)
    world.function = lambda _: Returned(state)
    world.write()
    world.start()
    await asyncio.sleep(1)
    assert (world.calls[-1][1]["isWindowTerminatedEarly"], len(world.failures)) == (last == "early", last == "failed")


@pytest.mark.rotating
@virtual
async def test_a_function_that_fails_for_ever_holds_bounded_memory_and_stops_no_other_shard():
    world = World(shards=60, batch_size=1_000)
    for shard in world.records:
        world.write(1 if shard == "59" else 100, shard, size=10_000)
    world.deliver = lambda batch: asyncio.sleep(0, Returned() if batch.shard == "59" else Raised("broken"))
    consumer, _ = world.start()
    await asyncio.sleep(30)
    assert term.MAPPING_BYTES_MAX <= world.read_bytes <= term.MAPPING_BYTES_MAX + (term.READS_AT_ONCE + 3 << 20)
    assert world.progress.handled == 1
    assert (world.progress.result, world.progress.error) == ("PROBLEM: Function call failed", "broken")
    assert round(consumer.term.lag_s()) == 30
    world.deliver = lambda _batch: asyncio.sleep(0, Returned())
    await asyncio.sleep(10)
    assert (world.progress.result, world.progress.handled, consumer.term.lag_s()) == ("OK", 5_901, 0)


@virtual
async def test_records_that_grow_too_old_are_given_up_while_the_function_fails():
    world = World(record_age_max_s=60)
    world.function = lambda event: Raised("bad") if event["Records"][0]["n"] == 0 else Returned()
    world.write()
    world.start()
    await asyncio.sleep(30)
    world.write()
    await asyncio.sleep(40)
    assert [(each.condition, each.size) for each in world.failures] == [("RecordAgeExceeded", 1)]
    assert (world.batches()[-1], world.progress.dropped) == ([1], 1)


@virtual
async def test_records_that_expired_unread_leave_a_failure_record():
    world = World()
    world.write(5)
    world.progress, world.trimmed = MappingProgress(version=1, positions={"0": "000001"}), 3
    world.start()
    await asyncio.sleep(1)
    assert [(each.condition, each.first_sequence) for each in world.failures] == [("RecordsTrimmed", "000001")]
    assert (world.batches(), "stream_retention" in world.progress.error) == ([[3, 4]], True)


@pytest.mark.parametrize(
    ("positions", "closed", "trimmed", "losses"),
    [
        ({"p": "finished"}, [ShardInfo("p")], 0, 0),
        ({"p": "finished"}, [ShardInfo("p")], 3, 1),
        ({"older": "finished"}, [], 0, 1),
        ({}, [], 3, 0),
    ],
)
@virtual
async def test_a_gap_before_a_child_shard_is_a_loss_unless_the_mapping_is_new(positions, closed, trimmed, losses):
    world = World()
    world.write(5)
    world.progress, world.trimmed = MappingProgress(version=1, positions=positions), trimmed
    world.parent, world.closed = "p", closed
    world.start()
    await asyncio.sleep(1)
    assert (len(world.failures), world.batches()) == (losses, [list(range(trimmed, 5))])


@virtual
async def test_a_change_waits_for_the_call_under_way_and_a_tag_disturbs_nothing():
    world = World(batch_size=1)
    world.call_s = 30.0
    world.write(3)
    consumer, _ = world.start()
    await asyncio.sleep(1)
    first, world.current = consumer.term, replace(world.current, tags=(("a", "b"),), modified=1)
    await asyncio.sleep(35)
    assert consumer.term is first
    world.current = replace(world.current, batch_size=2)
    await asyncio.sleep(60)
    assert (world.batches(), [round(time) for time, _ in world.calls]) == ([[0], [1], [2]], [0, 30, 60])


@virtual
async def test_a_consumer_that_stops_finishes_its_call_and_hands_over_at_once():
    world = World(batch_size=1)
    world.call_s = 1.0
    world.write(3)
    first, running = world.start()
    await asyncio.sleep(0.5)
    world.start()
    running.cancel()
    await first.close()
    await asyncio.sleep(lease.TAKEOVER_S - 1)
    assert world.batches() == [[0], [1], [2]]


@virtual
async def test_an_owner_that_cannot_save_calls_no_more_once_another_may_own_the_mapping():
    world, is_connected = World(), [True]
    first, _ = world.start(lambda: is_connected[0])
    await asyncio.sleep(3)
    is_connected[0] = False
    second, _ = world.start()
    await asyncio.sleep(lease.HELD_S)
    world.write()
    assert not await until(lambda: world.calls, 0.5)
    await asyncio.sleep(5)
    is_connected[0] = True
    await asyncio.sleep(5)
    assert (world.batches(), first.term, second.term.handled) == ([[0]], None, 1)


@virtual
async def test_a_disabled_mapping_keeps_its_records_and_a_deleted_one_ends():
    world = World()
    _, running = world.start()
    await asyncio.sleep(1)
    world.current = replace(world.current, enabled=False)
    await asyncio.sleep(1)
    world.write(2)
    assert not await until(lambda: world.calls, 20)
    world.current = replace(world.current, enabled=True, batch_size=1)
    await asyncio.sleep(2)
    world.current = None
    await running
    assert world.batches() == [[0], [1]]


@virtual
async def test_injected_faults_delay_and_repeat_a_batch():
    world = World()
    world.faults = InjectedFaults(delay_s=7, twice=True)
    world.write()
    world.start()
    await asyncio.sleep(10)
    assert ([round(time) for time, _ in world.calls], world.progress.handled) == ([7, 7], 1)


@pytest.mark.parametrize(("method", "body"), [("__init__", b"[]"), ("read", b"[1]"), ("save", b"{"), ("load", b"\xff")])
@virtual
async def test_a_wrong_request_to_a_host_is_refused(method, body):
    with pytest.raises(ApiError) as raised:
        await answer(World(), method, body)
    assert raised.value.type == "ValidationException"


@pytest.mark.parametrize("later_records", [0, 1])
@virtual
async def test_a_window_that_a_wrong_clock_has_dated_ends(later_records, monkeypatch):
    world = World(tumbling_window_s=900)
    with monkeypatch.context() as patch:
        patch.setattr(CLOCK, "skew", 86_400)
        world.write()
    world.write(later_records)
    world.start()
    await asyncio.sleep(5)
    assert world.batches()[:2] == [[0], []]


@virtual
async def test_no_record_is_too_old_while_the_zones_disagree_on_the_time(monkeypatch):
    monkeypatch.setattr(CLOCK, "trust", lambda: Trust.HELD)
    world = World(record_age_max_s=60)
    world.write()
    await asyncio.sleep(70)
    world.start()
    await asyncio.sleep(5)
    assert (world.batches(), world.failures) == ([[0]], [])
