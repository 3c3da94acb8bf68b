"""An interrupted operation ends, and can be run again."""

import asyncio
from contextlib import contextmanager, suppress
from itertools import count

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.integration.stacks.driver import ITEM, StackDriver, refusal
from tests.support.samples.stacks import RECOVERY, STREAM, mapping, table, template
from tests.support.waiting import eventually
from trizone.api.stacks import store
from trizone.api.stacks.store import StackStore
from trizone.router.core.catalog import RouterCatalog
from trizone.router.stacks import calls, operation
from trizone.router.stacks.calls import StackCalls

OLD = {"Orders": table(), "Changed": table(), "Removed": table()}
NEW = {"Orders": table("other"), "Changed": table(indexes=["one"], **STREAM, **RECOVERY), "Audit": mapping("Changed")}


@contextmanager
def killed_at(step):
    """The router dies after so many saves and requests. Yields a list that has an entry if it did."""
    steps, deaths = count(), []

    def mortal(method):
        async def call(*arguments):
            result = await method(*arguments)
            if asyncio.current_task().get_coro().__name__ == "_run" and next(steps) == step:
                deaths.append(step)
                raise operation._TakenOverError  # it writes nothing more
            return result

        return call

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(StackCalls, "invoke", mortal(StackCalls.invoke))
        patch.setattr(StackStore, "save", mortal(StackStore.save))
        yield deaths


def lapse(stack):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(store, "LEASE_S", -1)
        return stack.describe()["StackStatus"]


def execute(stack, resources):
    stack.api.execute_change_set(ChangeSetName=stack.plan(template(**resources))["ChangeSetId"])


def at_every_step(cluster, before, act):
    for step in count():
        stack = StackDriver(cluster)
        kept = before and stack.deploy(**before) and stack.fill()
        with killed_at(step) as deaths:
            act(stack)
        if not deaths:
            assert step > 3
            return
        assert not lapse(stack).endswith("_IN_PROGRESS")
        yield stack, kept
        assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])
        assert not stack.mappings()


@pytest.mark.slow
@pytest.mark.parametrize("before", [None, OLD], ids=["create", "update"])
def test_a_deployment_can_be_run_again_after_any_step(cluster, before):
    for stack, _ in at_every_step(cluster, before, lambda stack: execute(stack, NEW)):
        assert stack.deploy(**NEW) in ("UPDATE_COMPLETE", "unchanged")
        assert stack.tables() == sorted(map(stack.physical, ("Orders", "Changed")))
        assert {"GlobalSecondaryIndexes", "StreamSpecification"} <= stack.table("Changed").keys()
        assert len(stack.mappings()) == 1
        assert stack.deploy(**NEW) == "unchanged"


@pytest.mark.slow
def test_an_interrupted_rollback_keeps_the_old_table_for_the_old_template(cluster, refuse):
    def fail(stack):
        refuse("CreateEventSourceMapping")
        execute(stack, NEW)

    for stack, kept in at_every_step(cluster, OLD, fail):
        assert stack.deploy(**OLD) in ("UPDATE_COMPLETE", "unchanged")
        assert (stack.physical(), stack.items(kept), len(stack.tables())) == (kept, [ITEM], 3)
        assert not {"GlobalSecondaryIndexes", "StreamSpecification"} & stack.table("Changed").keys()


@pytest.mark.slow
def test_a_deletion_can_be_run_again_after_any_step(cluster):
    for stack, _ in at_every_step(cluster, OLD, lambda stack: stack.api.delete_stack(StackName=stack.name)):
        assert stack.status() == "DELETE_FAILED"


def test_a_stack_takes_one_operation_at_a_time_until_its_lease_lapses(stack):
    with killed_at(1):
        execute(stack, OLD)
    (created,) = stack.tables()
    assert "CREATE_IN_PROGRESS state" in refusal(stack.deploy, **OLD)[1]
    assert "while in status" in refusal(stack.delete)[1]
    assert (lapse(stack), stack.deploy(**OLD), stack.physical()) == ("CREATE_FAILED", "UPDATE_COMPLETE", created)


def test_a_router_that_was_taken_for_dead_makes_no_further_request(stack, monkeypatch):
    invoke = StackCalls.invoke

    async def stalling(self, name, request, fixed_id=""):
        assert await asyncio.to_thread(lapse, stack) == "CREATE_FAILED"
        return await invoke(self, name, request, fixed_id)

    monkeypatch.setattr(StackCalls, "invoke", stalling)
    assert (stack.deploy(**OLD), len(stack.tables())) == ("CREATE_FAILED", 1)


def test_a_router_that_stops_records_the_interruption_at_once(stack, monkeypatch):
    async def cancelled(*_):
        asyncio.current_task().cancel()
        await asyncio.Future()

    with monkeypatch.context() as patch:
        patch.setattr(StackCalls, "invoke", cancelled)
        execute(stack, OLD)
    assert (stack.describe()["StackStatus"], stack.deploy(**OLD)) == ("CREATE_FAILED", "UPDATE_COMPLETE")


def test_without_auto_admin_a_deletion_forgets_nothing(stack, monkeypatch):
    async def silent(_):
        return False

    stack.deploy(**OLD)
    with monkeypatch.context() as patch:
        patch.setattr(calls, "OUTAGE_S", 0)
        patch.setattr(RouterCatalog, "confirm", silent)
        assert (stack.delete(), len(stack.tables())) == ("DELETE_FAILED", 3)
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["disk_full", "kill"])
def test_a_deployment_that_meets_a_fault_can_be_run_again(stack, cluster, monkeypatch, fault):
    invoke, waiting = StackCalls.invoke, [getattr(cluster.faults, fault)]

    async def failing(self, name, request, fixed_id=""):
        result = await invoke(self, name, request, fixed_id)
        if waiting:
            await asyncio.to_thread(waiting.pop(), *(cluster.nodes[:1] if fault == "kill" else ()))
        return result

    stack.api = cluster.client("cloudformation", config=Config(retries={"total_max_attempts": 1}))
    monkeypatch.setattr(StackCalls, "invoke", failing)
    monkeypatch.setattr(calls, "OUTAGE_S", 1)
    execute(stack, OLD)
    cluster.faults.clear()

    def succeeds():
        with suppress(ClientError):
            return stack.deploy(**OLD) == "unchanged"

    eventually(succeeds)
    assert len(stack.tables()) == 3
