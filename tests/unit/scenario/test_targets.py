"""A shipped scenario gets a running cluster's names, and a strike's zone is known where it names one."""

import pytest

from trizone.cluster.faults.model import Fault
from trizone.scenario.definition import read_scenario
from trizone.scenario.targets import in_one_zone, with_cluster_names
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.local.data_directory import ProcessRecord


def status_with(*routers):
    nodes = [ProcessRecord(f"{zone}1", "storagenode", "r", zone, 1, f"{zone}:7100", "") for zone in "xyz"]
    others = [ProcessRecord(name, "router", "r", None, 1, f"host-{at}:8000", "") for at, name in enumerate(routers)]
    return Status("", (*nodes, *others), ())


@pytest.mark.parametrize(
    ("routers", "chosen"),
    [
        (["front"], "front"),
        (["router-2", "router-1"], "router-1"),
        (["router", "router"], "host-0:8000"),
        (["router-2", "router"], "host-1:8000"),
        ([], "router"),
    ],
)
def test_the_shipped_router_becomes_exactly_one(routers, chosen):
    clocks, sick = (
        with_cluster_names(read_scenario(name), status_with(*routers)) for name in ("wrong-clocks", "sick-node")
    )
    assert [each.fault.process for each in clocks.timeline] == ["x1", chosen, None]
    assert (sick.timeline[-1].fault.process, sick.timeline[-1].fault.peer) == (chosen, "y1")


@pytest.mark.parametrize(
    ("strike", "is_in_x"),
    [
        (Fault("slow-disk", node="x1"), True),
        (Fault("slow-node", node="y1"), False),
        (Fault("slow-disk", table="orders"), False),
        (Fault("cut-link", process="router", peer="x:7100"), True),
        (Fault("cut-link", process="x1", peer="y1"), False),
    ],
)
def test_a_strike_is_in_a_zone_if_all_its_nodes_are(strike, is_in_x):
    assert in_one_zone(strike, Fault("cut-zone", zone="x"), status_with("router")) is is_in_x
