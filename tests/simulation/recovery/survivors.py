"""Brings two real nodes into a given state, with the third dead for good, and judges what they then do.

X has trimmed its log behind a checkpoint, and its disk is damaged. Y keeps its whole log. `can_serve` decides from what
their disks hold, and uses none of the product's rules.
"""

import asyncio
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec.structs import replace

from tests.simulation.checkers.replicas import describe
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.replicas import flip_entry
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.harness.stores import first_item_keys
from tests.simulation.splits.steps import active, split
from tests.support.waiting import until
from trizone.storagenode.state.commands.indexes import encode_read

SETTINGS = {"scrub_interval": 2.0, "log_bytes_max": 1 << 20, "roll_call_seconds": 1.0}
RECOVERY_S = 30.0
KEYS = 12


class Survivors(NamedTuple):
    """One state. The defaults are those in which only X can win an election, and only Y can supply a state."""

    kind: str = "plain"
    """Or "child" of a split, "X locked", "Y locked", or "log replica", which Y then is."""
    store: str = "lost"
    """X's. Or "intact", "flipped", "flipped, known", or "known, lost": found damaged, and then lost."""
    checkpoint: str = "flipped"
    """X's, which is lost with its store. Or "intact"."""
    logs: str = "X longer"
    """Or "equal", "Y longer", "Y far behind", "Y diverged", "Y diverged early": before X's log begins, or
    "Y ends near damage": after the damaged entry, but within its segment."""
    y_store: str = "lost"
    """Or "intact", or "running" if Y never stops."""
    damaged_log: str = ""
    """With "X" or "Y", an entry that both have, and that X's checkpoint lacks, fails its checksum there."""
    size: str = "small"
    """Or "large"."""

    def __str__(self):
        return "/".join(self).replace(" ", "_")


@dataclass
class Holdings:
    """What one disk holds of a partition: the positions of its intact states, and its readable entries' epochs."""

    states: set[int] = field(default_factory=set)
    entries: dict[int, int] = field(default_factory=dict)


def can_serve(disks, committed):
    """Return whether an intact state and the readable entries after it add up to the `committed` log."""
    readable = {position for disk in disks for position, _ in disk.entries.items() & committed.items()}
    states = [state for disk in disks for state in disk.states]
    return any(readable.issuperset(range(state + 1, max(committed) + 1)) for state in states)


def flip_row(hosted):
    """Flip the last bit of the first item, which the store's row sum does not cover."""
    (key,) = first_item_keys(hosted.store, 1)

    def flip(writing):
        value = writing.get(key)
        writing.put(key, value[:-1] + bytes([value[-1] ^ 1]))

    hosted.store._on_disk().write(flip, lambda: None)


class Scene:
    """The three nodes of one state. After `prepare`, X and Y run, and `is_recoverable` has the rule's verdict."""

    def __init__(self, world, state):
        self.world = world
        self.cluster = world.cluster
        self.state = state

    def hosted(self, member):
        return next((each for each in member.hosted_all() if each.partition_id == self.partition), None)

    async def prepare(self):
        await self._cast()
        await self._write_history()
        await self._break()

    async def _cast(self):
        world, kind = self.world, self.state.kind
        self.cluster.keys.configured = kind.endswith("locked")
        await world.start()
        if kind == "child":
            await world.write(KEYS, keys=KEYS)
            (parent,) = active(world)
            await split(world, parent)
            assert await until(
                lambda: not any(each.node.hosted(parent.id) for each in self.cluster.nodes), step=0.05
            ), describe(self.cluster)
            await world.settle()
        self.partition = active(world)[0].id
        members = [each for each in self.cluster.nodes if self.hosted(each)]
        if kind == "log replica":
            await next(each for each in members if each.name.startswith("node-b")).crash()
            assert await until(self._has_log_replica, step=0.05), describe(self.cluster)
            members = [each for each in self.cluster.nodes if self.hosted(each)]
        members.sort(key=lambda each: (not self.hosted(each).serving, self.hosted(each).replica.log_only))
        self.third, self.x, self.y = members
        await self.cluster.auto_admin.crash()  # or it would replace the third node
        for member in members:  # the scene decides who leads, and who releases its log
            member.node.parts.hand_overs.preferred = lambda _: 0
            member.node.trimming.releases._advance = lambda *_: False
        self.y._settings = replace(self.y._settings, log_bytes_max=1 << 32)

    def _has_log_replica(self):
        leaders = [each for each in map(self.hosted, self.cluster.nodes) if each and each.serving]
        memberships = [each.replica.committed_membership for each in leaders]
        return any(not each.joint and any(map(each.is_log_only, each.voters)) for each in memberships)

    async def _write_history(self):
        logs = self.state.logs
        await self.world.write(KEYS, keys=KEYS)
        shared = self.hosted(self.third).replica.last_position
        if logs == "Y diverged early":
            await self._diverge(entries=60)
        elif logs == "Y far behind":
            self._isolate(self.y)
        await self._fill_segments()
        for hosted in self.x.hosted_all():
            await self._cover(hosted)
        self.x.node.trimming.trimmer.fullness = lambda: 1.0  # it keeps no entries for others
        self.x.process.call(self.x.node.trimming.trimmer.trim)
        assert await until(lambda: self.hosted(self.x).replica.first_position > shared + 3, step=0.05), describe(
            self.cluster
        )
        self.damaged_position = self.hosted(self.x).replica.last_position + 2
        if logs == "Y ends near damage":
            await self.world.write(4, keys=KEYS, at_once=1)
            await asyncio.sleep(0.3)
            self._isolate(self.y)
            ends = (self.damaged_position, self.hosted(self.y).replica.last_position + 1)
        if self.state.damaged_log:
            await self._fill_segments()  # a start would refuse damage in the newest segment
        if logs == "Y ends near damage":
            assert len({self.x.node.log.segment_needed(self.partition, each) for each in ends}) == 1
        elif logs == "Y diverged":
            await self._diverge(entries=30)
        elif logs.endswith("longer"):
            self._isolate(self.y if logs == "X longer" else self.x)
        await self.world.write(KEYS, keys=KEYS)
        await asyncio.sleep(0.3)

    async def _cover(self, hosted):
        """Give X a base of its present state, and no later one."""
        x = self.x
        x.process.call(hosted.applying.flush)
        assert await until(lambda: not hosted.applying.entries)
        if not hosted.store.applied().position:
            return
        hosted.store.persist()
        checkpoints = hosted.store.checkpoints
        checkpoints.is_wanted = True
        assert await until(lambda: checkpoints.may_begin and not checkpoints.is_unsaved, step=0.05)
        checkpoints._suspensions += 1
        x.process.call(x.node.parts.custody.release_log, hosted)
        await x.process.start(x.node.flusher.flushed())

    async def _fill_segments(self):
        last = self.x.node.log.current_segment + 2
        while self.x.node.log.current_segment < last:
            await self.world.write(4, keys=KEYS, at_once=1)
        await asyncio.sleep(0.3)

    def _isolate(self, member):
        for other in (self.third, self.x, self.y):
            if other is not member:
                self.cluster.network.cut(member.name, other.name)

    async def _lead(self, member):
        members = (self.third, self.x, self.y)
        assert await until(lambda: sum(self.hosted(each).serving for each in members) == 1, step=0.05), describe(
            self.cluster
        )
        current = next(each for each in members if self.hosted(each).serving)
        if current is not member:
            current.process.call(
                current.node.parts.hand_overs.to, self.hosted(current), self.hosted(member).replica.replica
            )
            assert await until(lambda: self.hosted(member).serving, step=0.05), describe(self.cluster)

    async def _diverge(self, entries):
        """Let Y log entries as a leader that nobody hears, while the others go on in a later epoch."""
        await self._lead(self.y)
        self._isolate(self.y)
        for _ in range(entries):
            self.y.process.call(self.hosted(self.y).propose, encode_read({}))
        assert await until(lambda: not self.hosted(self.y).serving, step=0.05), describe(self.cluster)
        await self._lead(self.third)

    async def _break(self):
        state, x, y = self.state, self.x, self.y
        leading = self.hosted(self.third).replica
        self.committed = {at: leading.epoch_at(at) for at in range(leading.first_position, leading.commit + 1)}
        has_base = state.checkpoint == "intact" and "lost" not in state.store
        disks = [
            # A start returns to the checkpoint, so X's newest state counts only if the scene puts it into one.
            self._holdings(x, has_store=state.store == "intact" and not has_base, has_checkpoint=has_base),
            self._holdings(y, has_store=state.y_store != "lost"),
        ]
        if state.damaged_log:
            side = "XY".index(state.damaged_log)
            flip_entry((x, y)[side], self.partition, self.damaged_position)
            del disks[side].entries[self.damaged_position]
        self.is_recoverable = can_serve(disks, self.committed)
        self._isolate(x)
        await self.third.crash(power_lost=True)  # calls to it time out
        del y.node.trimming.releases._advance
        if state.y_store != "running":
            await self._stop(y, loses_store=state.y_store == "lost")
        if state.store not in ("intact", "lost"):
            flip_row(self.hosted(x))
        if state.checkpoint == "flipped" and not self.hosted(x).replica.log_only:
            store = self.hosted(x).store
            store.checkpoints.begin(store.applied())()
        if "known" in state.store:
            assert await until(lambda: x.node.upkeep.scrub.damaged_rows, step=0.05), describe(self.cluster)
            await asyncio.sleep(0.5)
        await self._stop(x, loses_store="lost" in state.store)
        self.cluster.network.mend()
        if state.kind.endswith("locked"):
            self.cluster.keys.cut_off.add((x if state.kind == "X locked" else y).name)
        for member in (x, y):
            if member.down:
                member.start()

    def _holdings(self, member, *, has_store, has_checkpoint=False):
        hosted = self.hosted(member)
        replica = hosted.replica
        disk = Holdings({0}, {at: replica.epoch_at(at) for at in range(replica.first_position, replica.durable + 1)})
        if has_store and not replica.log_only:
            disk.states.add(hosted.store.applied().position)
        if has_checkpoint and not replica.log_only:
            disk.states.add(member.node.log.snapshot_position(self.partition))
        return disk

    async def _stop(self, member, *, loses_store):
        for hosted in member.hosted_all():
            hosted.store.persist()  # a young store is only in memory
        # A power cut may take a segment's summary, and the start would then meet the damage and refuse.
        await member.crash(power_lost=loses_store and not self.state.damaged_log)
        if loses_store:
            member._forget_stores()

    def serves(self):
        """Return whether the table is served, and no replica is damaged or lacks its state."""
        partitions = [each.id for each in active(self.world)]
        replicas = [each for each in self.x.hosted_all() + self.y.hosted_all() if each.partition_id in partitions]
        if any(each.health.is_damaged or each.replica.lacks_state for each in replicas):
            return False
        return sum(each.serving for each in replicas) == len(partitions) > 0

    def check_commits(self):
        for replica in (self.hosted(self.x).replica, self.hosted(self.y).replica):
            position = min(replica.commit, max(self.committed))
            epoch = replica.epoch_at(position)
            assert epoch in (None, self.committed.get(position, epoch)), "a diverged entry is committed"

    async def check_recovery(self):
        assert await until(self.serves, RECOVERY_S, 0.25), f"it stalls: {describe(self.cluster)}"
        await self.world.check_items()
        assert await self.world.put(KEYS)

    async def check_refusal(self, errors):
        """No read returns an old value, and both X's report and the log give the reason."""
        await asyncio.sleep(RECOVERY_S / 5)
        await asyncio.gather(*(self._check_read(*each) for each in list(self.world.acknowledged.items())[:2]))
        self.check_commits()
        assert not self.serves()
        (report,) = self.x.node.assembly.control.reports.replicas.reports(frozenset([self.partition]))
        assert report.trouble
        assert report.locked or any(cause in report.trouble_detail for cause in ("has no store", "damaged")), report
        assert any(cause in each.getMessage() for each in errors for cause in ("has lost its state", "damaged"))

    async def _check_read(self, key, acknowledged):
        request = {"TableName": TABLE, "Key": {"id": {"S": key}}, "ConsistentRead": True}
        reply = await self.world.client.call_once("GetItem", request)
        assert reply is None or reply.error or int(reply.body["Item"]["n"]["N"]) >= acknowledged, (
            "an acknowledged write is lost"
        )


def judge(state, seed=5):
    """Play one state, assert what must follow from it, and return whether it is recoverable."""
    verdicts = []

    async def story(world):
        scene = Scene(world, state)
        await scene.prepare()
        await asyncio.sleep(5 if state.store == "flipped" else 1)  # the scrub finds flipped rows
        await (scene.check_recovery() if scene.is_recoverable else scene.check_refusal(errors))
        scene.check_commits()
        assert not world.cluster.failures
        verdicts.append(scene.is_recoverable)

    settings = SETTINGS | ({"large_store_bytes": 1} if state.size == "large" else {})
    with logged_errors() as errors:
        run(seed, story, zones=(1, 3, 1) if state.kind == "log replica" else (1, 1, 1), **settings)
    return verdicts[0]
