"""Records by kind, changed through auto-admin."""

import asyncio

import pytest

from tests.support.fakes.autoadmin_world import ADDRESS, World
from tests.support.samples.autoadmin import CLUSTER
from trizone.autoadmin.catalog import record_changes
from trizone.autoadmin.consensus.state import MemoryState
from trizone.cluster.catalog.jobs import JOBS, Job, PartProgress
from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.clients.admin import AdminClient
from trizone.cluster.clients.records import RecordClient
from trizone.dynamo.errors import ApiError

NAMES = RecordKind("names", list[str])
JOB = Job("export", 1, "orders", 5.0, parts={"1": PartProgress(1, 2, checkpoint=b"\xff")}).with_details({"a": 1})


@pytest.fixture
async def world():
    made = World()
    await made.start()
    made.records = RecordClient(AdminClient(made.client, [ADDRESS]), CLUSTER)
    yield made
    await made.stop()


async def test_concurrent_changes_all_take_effect(world):
    def add(name):
        return world.records.change(NAMES, "a/b", lambda names: sorted({*(names or ()), name}))

    await asyncio.gather(*map(add, "edcba"))
    assert NAMES.all(world.admin.topology.records) == {"a/b": list("abcde")}


@pytest.mark.parametrize("disk_lost", [False, True])
async def test_a_job_survives_the_death_of_auto_admin(world, disk_lost):
    for job_id, job in (("kept", JOB), ("gone", JOB), ("gone", None)):
        await world.records.change(JOBS, job_id, lambda _, job=job: job)
    for node in world.nodes:
        await node.view.shows(lambda topology: topology.at >= world.records.visible_at)
    await world.kill()
    if disk_lost:
        world.store = MemoryState()
    await world.restart()
    await world.nodes[0].view.shows(lambda topology: topology.epoch == 1 + disk_lost)
    assert JOBS.all(world.admin.topology.records) == {"kept": JOB}


async def test_a_lagging_watcher_sees_a_record_that_was_deleted_and_created_again(world):
    await world.records.change(NAMES, "x", lambda _: ["old"])
    before = world.admin.topology
    await world.records.change(NAMES, "x", lambda _: None)
    assert before.with_update(world.admin.topology.difference(*before.at)).records == {}
    await world.records.change(NAMES, "x", lambda _: ["new"])
    assert NAMES.get(before.with_update(world.admin.topology.difference(*before.at)).records, "x") == ["new"]


async def test_running_jobs_and_keys_are_bounded(world, monkeypatch):
    monkeypatch.setattr(record_changes, "RUNNING_JOBS_MAX", 1)
    await world.records.change(JOBS, "first", lambda _: JOB)
    with pytest.raises(ApiError, match="At most 1 export jobs"):
        await world.records.change(JOBS, "second", lambda _: JOB)
    await world.records.change(JOBS, "first", lambda job: job.ended_as("FAILED", world.clock.wall()))
    assert await world.records.change(JOBS, "second", lambda _: JOB) == JOB
    with pytest.raises(ApiError, match="at most 500 bytes"):
        await world.records.change(NAMES, "x" * 600, lambda _: [])
