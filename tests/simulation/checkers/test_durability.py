"""Damage excuses only the replica that has it, and only until that has a base again."""

import pytest

from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until

pytestmark = pytest.mark.extended


def snapshot_file(member, hosted, suffix):
    prefix = f"data/snapshots/{hosted.partition_id:016x}-"
    return max(path for path in member.disk.files() if path.startswith(prefix) and path.endswith(suffix))


def test_damage_excuses_one_replica_until_it_has_a_base_again():
    async def story(world):
        def is_missed(hosted):
            """Take the replica's snapshot away for an instant."""
            path, failures = snapshot_file(member, hosted, ".manifest"), world.cluster.failures
            failures.clear()
            member.disk.rename(path, "data/hidden")
            member.disk.rename("data/hidden", path)
            member.disk.sync_directory("data/snapshots")
            return any(f"would lose partition {hosted.partition_id}:" in each for each in failures)

        await world.start()
        member = world.node("node-a")
        damaged, intact = world.hosted("node-a")
        while min(damaged.replica.first_position, intact.replica.first_position) == 1:
            await world.write(60)
            await world.rest()
        assert (is_missed(damaged), is_missed(intact)) == (True, True)

        member.disk.flip_bit(flipped := snapshot_file(member, damaged, ".data"), 100)
        assert (is_missed(damaged), is_missed(intact)) == (False, True)

        await world.write(10)
        await world.settle()
        member.process.start(member.node.snapshots.copier.take(damaged))
        assert await until(lambda: not member.disk.exists(flipped), 5.0)
        assert is_missed(damaged)

    with expecting_errors():
        run(1, story, partitions=2, **SMALL_STORES)
