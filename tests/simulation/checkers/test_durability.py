"""Damage excuses only the replica that has it, and only until that has a base again."""

import pytest

from tests.simulation.harness.compactions import compact, has_one_generation
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.harness.stores import note_damage
from tests.support.unforeseen import expecting_errors
from tests.support.waiting import until
from trizone.storagenode.storage.checkpoints.record import read_record, remove_record, write_record

pytestmark = pytest.mark.extended


def test_damage_excuses_one_replica_until_it_has_a_base_again():
    async def story(world):
        def is_missed(hosted):
            """Take the record of the replica's checkpoint away for an instant."""
            folder, failures = hosted.store.folder.path, world.cluster.failures
            failures.clear()
            record = read_record(member.store_disk, folder)
            remove_record(member.store_disk, folder)
            write_record(member.store_disk, folder, record)
            return any(f"would lose partition {hosted.partition_id}:" in each for each in failures)

        await world.start()
        member = world.node("node-a")
        damaged, intact = world.hosted("node-a")
        while min(damaged.replica.first_position, intact.replica.first_position) == 1:
            await world.write(60)
            await world.rest()
        assert (is_missed(damaged), is_missed(intact)) == (True, True)

        note_damage(damaged.store)
        assert (is_missed(damaged), is_missed(intact)) == (False, True)

        await world.write(10)
        await world.settle()
        assert await compact(member, damaged)
        assert await until(lambda: has_one_generation(member), 5.0)
        assert is_missed(damaged)

    with expecting_errors():
        run(1, story, partitions=2)
