"""A start's plan, for every order of the positions that it compares."""

from itertools import product

from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.start_plan import OnDisk, StartPlan, plan_start
from trizone.storagenode.storage.snapshot_folder import Snapshot
from trizone.storagenode.storage.snapshot_manifest import Manifest

OWN, OTHER = 901, 902
POSITIONS = range(5)
SNAPSHOTS = [Snapshot(OWN, Manifest(7, by, at, 1, 1, b"", 100, ())) for at in POSITIONS[1:] for by in (OWN, OTHER)]
PAIRS = [(older, newer) for older, newer in product(SNAPSHOTS, repeat=2) if older.position < newer.position]
SIZE = SNAPSHOTS[0].manifest.store_bytes


def all_disks():
    for base, last, recorded, store in product(POSITIONS, repeat=4):
        if max(base, recorded) <= last:
            for snapshots in [(), *zip(SNAPSHOTS), *PAIRS]:
                yield OnDisk(base + 1, last, recorded, store, snapshots)


def test_no_plan_loses_a_usable_state_or_uses_one_that_the_log_does_not_continue():
    for disk in all_disks():
        plan = plan_start(disk, SIZE)
        own = [each for each in disk.snapshots if each.manifest.replica == OWN]
        if disk.store_position > disk.last_position or any(each.position > disk.last_position for each in own):
            assert plan.beyond_log > disk.last_position, disk
            assert plan == StartPlan(plan.beyond_log), disk
            continue
        kept = [each for each in disk.snapshots if each in own or each.position <= disk.recorded_position]
        assert set(plan.removed) == set(disk.snapshots) - set(kept), disk
        continued = range(max(disk.first_position - 1, 1), disk.last_position + 1)
        usable = [each for each in kept if each.position in continued]
        if disk.store_position in continued or not usable:
            assert plan == plan_start(disk, 0) == StartPlan(removed=plan.removed), disk
        else:
            assert plan == (0, plan.removed, bool(disk.store_position), usable[-1], Cause.START), disk
            assert plan_start(disk, SIZE - 1) == plan._replace(cause=Cause.POSTPONED), disk
