"""Damage in a log's last frame looks like an unfinished write, so its node forgets entries that it acknowledged."""

from __future__ import annotations

import pytest

from tests.simulation.harness.cluster import NodeMember
from tests.simulation.harness.replicas import MANY, follower, leader
from tests.simulation.harness.snapshot_cluster import SnapshotCluster, run
from trizone.storagenode.log.frames import BLOCK, FRAME_HEADER_BYTES, MAGIC, parse_frame_header


def damage_last_frame(member: NodeMember, byte: int) -> None:
    path = max(name for name in member.disk.files() if name.endswith(".segment"))
    segment = int(path.rpartition("/")[2].removesuffix(".segment"), 16)
    data = member.disk.open(path).read_at(0, member.disk.size_of(path))
    last = max(offset for offset in range(0, len(data), BLOCK) if parse_frame_header(data, offset, segment))
    member.disk.flip_bit(path, last + byte)


async def end_and_damage(made: SnapshotCluster, victim, end: str) -> NodeMember:
    """Only a power loss explains a damaged body. After any other end, the header is damaged."""
    await made.start()
    await made.write(5)
    await made.settle()
    member = made.node(victim(made))
    if end == "stop":
        member.stop_cleanly()
        assert await made.cluster.until(lambda: member.down, 10.0)
    else:
        await member.crash(power_lost=end == "power loss")
    damage_last_frame(member, FRAME_HEADER_BYTES if end == "power loss" else len(MAGIC))
    return member


@pytest.mark.parametrize("writes_meanwhile", [0, 20, MANY])
@pytest.mark.parametrize(
    ("victim", "end"), [(follower, "power loss"), (follower, "kill"), (leader, "power loss"), (leader, "stop")]
)
def test_a_replica_gets_back_the_entries_of_its_damaged_last_frame(victim, end, writes_meanwhile):
    async def story(made: SnapshotCluster) -> None:
        member = await end_and_damage(made, victim, end)
        await made.write(writes_meanwhile)
        member.start()
        await made.settle()
        await made.write(5)
        await made.settle()
        made.check()
        await made.check_items()

    run(31, story)


def test_a_node_whose_store_is_ahead_of_its_log_stops_and_names_the_remedy():
    async def story(made: SnapshotCluster) -> None:
        member = await end_and_damage(made, follower, "stop")
        member.start()
        assert await made.cluster.until(lambda: bool(made.cluster.failures), 5.0)
        assert "the end of the log is lost: move the node" in made.cluster.failures[0]
        await made.check_items()

    run(31, story)
