"""What the console learns about a drill, and about nodes that it cannot kill."""

import pytest

from tests.integration.faults.programs import KEYS
from tests.support.fakes.router import ManualClock
from trizone.autoadmin.fault_controller import FaultController
from trizone.cluster.faults.model import LEASE_S, FaultError
from trizone.console.monitor import ClusterMonitor
from trizone.router.faults.steps import LeaseSteps
from trizone.scenario.lease import FaultLease
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended


@pytest.fixture
def client(trizone_cluster):
    variables = {"AWS_ACCESS_KEY_ID": KEYS[0], "AWS_SECRET_ACCESS_KEY": KEYS[1], "AWS_REGION": "us-east-1"}
    return connect(parse_endpoint(trizone_cluster.endpoint), variables)


def test_the_console_shows_a_leases_step(client):
    lease = FaultLease(client.router)
    for step in ("Step 1 of the drill.", ""):
        lease.step = step
        lease.renew()
        picture = ClusterMonitor(client).picture()
        assert ["drill" in picture.hint, "drill" in str(list(picture.work_rows()))] == [bool(step)] * 2


def test_the_step_of_a_killed_drill_ends_and_other_bodies_are_ignored():
    steps = LeaseSteps(clock := ManualClock())
    for lease, body in enumerate((b'{"step": "kill"}', b"", b"[]", b'{"step": 1}', b'{"step": "\xff"}')):
        steps.note(str(lease), body)
    assert steps.current() == ["kill"]
    clock.now += LEASE_S
    assert steps.current() == []


@pytest.mark.parametrize(("refused", "is_offered"), [((), True), (("kill",), False)])
def test_kill_is_offered_unless_the_cluster_refuses_it(client, monkeypatch, refused, is_offered):
    async def check(_controller, fault):
        if fault.kind in refused:
            raise FaultError("refused")

    monkeypatch.setattr(FaultController, "_check", check)
    picture = ClusterMonitor(client).picture()
    assert {name not in picture.unkillable for name in picture.nodes} == {is_offered}
