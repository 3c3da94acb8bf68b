"""What a leader may answer from its catalog alone, and what it may not."""

import asyncio
from collections.abc import Callable
from typing import cast
from unittest.mock import patch

import pytest

from tests.support.fakes.autoadmin_world import ManualClock
from tests.support.samples.autoadmin import CLUSTER
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, first_change
from trizone.autoadmin.consensus.member import AdminMember, LeadershipLost, NotLeader
from trizone.autoadmin.executor import REPAIR_SECONDS, Control
from trizone.cluster.wire import node_pb2
from trizone.dynamo.errors import ApiError, resource_in_use


class FakeMember:
    """Commits at once, or loses leadership first."""

    def __init__(self, control: Control) -> None:
        self.serving = self.is_confirmed = True
        self.loses = False
        self.group_members = ()
        self._control = control

    async def confirm(self) -> bool:
        return self.is_confirmed

    def propose(self, change: CatalogChange) -> asyncio.Future[bool]:
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        if self.loses:
            done.set_exception(LeadershipLost())
        else:
            done.set_result(self._control.apply(change))
        return done


@pytest.fixture
async def control() -> Control:
    made = Control(CLUSTER, ManualClock())
    made.replicate_by(cast(AdminMember, FakeMember(made)))
    return made


def member_of(control: Control) -> FakeMember:
    return cast(FakeMember, control._member)


def _refuses(_: Catalog) -> CatalogChange | None:
    raise resource_in_use("Table already exists: t")


def _first(catalog: Catalog) -> CatalogChange | None:
    return None if catalog.topology.version else first_change(CLUSTER)


async def test_a_change_is_known_once_it_is_committed(control: Control) -> None:
    assert (await control.change(_first)).at == (1, 1)
    assert (await control.change(_first)).at == (1, 1)


async def test_a_member_that_does_not_lead_changes_nothing(control: Control) -> None:
    member_of(control).serving = False
    with pytest.raises(NotLeader):
        await control.change(_first)
    assert control.topology.at == (0, 0)


async def test_a_change_whose_leader_was_lost_is_in_doubt(control: Control) -> None:
    member_of(control).loses = True
    with pytest.raises(LeadershipLost):
        await control.change(_first)


@pytest.mark.parametrize("make", [_refuses, lambda _: None])
async def test_without_a_confirmation_nothing_is_said_that_rests_on_the_catalog_alone(
    control: Control, make: Callable[[Catalog], CatalogChange | None]
) -> None:
    member_of(control).is_confirmed = False
    with pytest.raises(NotLeader):
        await control.change(make)


async def test_with_a_confirmation_a_refusal_is_the_callers(control: Control) -> None:
    with pytest.raises(ApiError, match="Table already exists"):
        await control.change(_refuses)


async def test_a_change_that_does_not_fit_is_void_on_every_member(control: Control) -> None:
    await control.change(_first)
    before = control.catalog
    assert not control.apply(first_change(CLUSTER))
    assert control.catalog is before


async def test_a_change_abandoned_before_its_turn_is_not_made_later(control: Control) -> None:
    async with control._turn:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(control.grow(_first), 0.001)
    assert (await control.change(lambda _: None)).at == (0, 0)


def test_a_repair_plan_that_fails_is_repeated_only_after_a_pause():
    async def main():
        control = Control(CLUSTER, SimulatedClock())
        control.replicate_by(FakeMember(control))
        control.role_changed()
        running = asyncio.create_task(control.run())
        for _ in range(15):
            control.heard(node_pb2.Report())
            await asyncio.sleep(REPAIR_SECONDS / 10)
        running.cancel()

    with patch("trizone.autoadmin.executor.plan_repairs", side_effect=KeyError) as plan:
        run_virtual(main())
    assert plan.call_count == 2
