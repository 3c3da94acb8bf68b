"""The status shows how far backups and snapshots are."""

import asyncio

import pytest

from tests.simulation.archive.snapshots import ITEMS, begin_backup, fill, is_available, traffic_of
from tests.simulation.archive.stories import run
from tests.simulation.checkers.restores import recovery_request
from tests.simulation.identity.world import Site
from tests.simulation.scenarios.histories import TABLE
from trizone.autoadmin.archive.progress import COPY_SHARE
from trizone.cluster.forecast import STALL_S

pytestmark = pytest.mark.extended


async def states_until_done(site):
    """Return the only piece of work as it is every second, each with the time that it really took from there."""
    states = []
    while work := (await site.status()).work:
        states += work
        await asyncio.sleep(1)
    return [(each, len(states) - number) for number, each in enumerate(states)]


def test_a_snapshot_has_a_good_estimate_soon_after_a_failover():
    async def story(copy, _):
        await fill(copy)
        with traffic_of(copy, read_s=1) as traffic:
            await copy.call("UpdateContinuousBackups", **recovery_request(TABLE))
            assert await traffic.passes(ITEMS // 2)
            await copy.cluster.auto_admin.crash()
            copy.cluster.start()
            await copy.elected()
            assert await traffic.passes(ITEMS // 8)
            return await states_until_done(Site(copy.cluster))

    (first, seconds), *later = run(story, auto_admins=3, partitions=1)
    assert (first.kind, first.subject, first.progress) == ("snapshot", TABLE, pytest.approx(0.6, abs=0.1))
    assert first.remaining_seconds == pytest.approx(seconds, rel=0.3)
    assert first.progress <= min(each.progress for each, _ in later)


@pytest.mark.rotating
def test_a_backup_names_its_standstill_and_then_goes_through_its_stages():
    async def story(copy, _):
        site = Site(copy.cluster)
        await fill(copy)
        with traffic_of(copy, read_s=0.3) as traffic:
            key, _ = await begin_backup(copy)
            assert await traffic.passes(ITEMS // 4)
            copy.world.store.available = False
            await asyncio.sleep(STALL_S + 10)
            (stalled,) = (await site.status()).work
            assert (stalled.id, stalled.kind, stalled.remaining_seconds) == (key, "backup", None)
            assert (stalled.stalled_seconds >= STALL_S, stalled.note) == (True, "The object store does not answer")
            copy.world.store.available, copy.world.store.delay_s = True, 0.3
            states = await states_until_done(site)
        assert is_available(copy, key)
        return [each for each, _ in states]

    states = run(story, partitions=1)
    copying, reading = ([each.progress for each in states if each.note == note] for note in ("copying", "reading back"))
    assert min(copying) < 0.3 < 0.7 < max(copying) < COPY_SHARE <= min(reading) < 0.9 < max(reading) < 1
