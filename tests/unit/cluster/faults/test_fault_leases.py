"""The fault controller's leases and checks, in virtual time."""

import asyncio

import msgspec

from tests.support.simulated.virtual_loop import run_virtual
from trizone.autoadmin.fault_controller import FaultController
from trizone.autoadmin.launcher_client import LauncherClient
from trizone.cluster.faults.messages import AddFault, CheckFault, FaultCommand, FaultReply, ListFaults, RenewLease
from trizone.cluster.faults.model import Fault
from trizone.cluster.runtime.clock import SystemClock

MINE, OTHER = AddFault(Fault("throttle"), {}, "mine"), AddFault(Fault("conflict"), {})
RENEW = RenewLease("mine")


def last_reply(*steps):
    """A number is a pause. The controller has no launcher, as under Compose."""

    async def run():
        controller = FaultController("cluster", SystemClock(), LauncherClient("no-launcher").supervise)
        for step in steps:
            if isinstance(step, int):
                await asyncio.sleep(step)
            else:
                reply = await controller._serve_command(msgspec.json.encode(FaultCommand("cluster", step)))
        await controller.close()
        return msgspec.json.decode(reply, type=FaultReply)

    return run_virtual(run())


def active_after(*steps):
    return [each.fault.kind for each in last_reply(OTHER, RENEW, MINE, RENEW, *steps, ListFaults()).faults]


def test_a_lease_ends_its_own_faults_unless_it_is_renewed():
    assert active_after(7, RENEW, 7) == ["conflict", "throttle"]
    assert active_after(9) == ["conflict"]
    assert active_after(RenewLease("mine", clears=True)) == ["conflict"]


def test_an_ended_lease_has_lost_its_faults_and_takes_no_more():
    assert last_reply(RENEW, MINE, 9, RENEW).faults == []
    assert "no lease mine" in last_reply(RENEW, 9, MINE).error


def test_leases_are_bounded():
    assert "100 leases" in last_reply(*(RenewLease(str(number)) for number in range(101))).error


def test_without_a_launcher_a_node_can_be_frozen_but_not_killed():
    errors = [last_reply(CheckFault(Fault(kind, node="a"), {})).error for kind in ("kill", "restart", "freeze")]
    assert [each[:15] for each in errors] == ["Only trizone up", "Only trizone up", ""]
