"""A global table over three regions: joined one after the other, written everywhere, one of them removed."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.integration.regions.calls import add, create, replicas, scan
from tests.integration.regions.linked import Regions
from tests.support.waiting import eventually

pytestmark = pytest.mark.extended

EAST, WEST, SOUTH = NAMES = ("us-east-1", "eu-west-1", "sa-east-1")


@pytest.fixture(scope="module")
def clients(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with Regions(tmp_path_factory.mktemp("regions"), *NAMES) as regions:
        yield {name: regions.client(name) for name in NAMES}


def joined(clients: dict[str, Any], name: str, *regions: str) -> bool:
    """Whether each of these regions knows all others as active."""
    return all(
        replicas(clients[region], name) == {other: "ACTIVE" for other in regions if other != region}
        for region in regions
    )


def alike(clients: dict[str, Any], name: str, *regions: str) -> bool:
    found = [scan(clients[region], name) for region in regions]
    return all(each == found[0] for each in found)


@pytest.mark.rotating
def test_three_regions_end_alike_and_two_go_on_without_the_third(clients: dict[str, Any]) -> None:
    name = create(clients[EAST])
    for n in range(30):
        clients[EAST].put_item(TableName=name, Item={"pk": {"S": f"old-{n}"}})
    add(clients[EAST], name, WEST)
    eventually(lambda: joined(clients, name, EAST, WEST), "two are joined")
    for n in range(10):
        clients[WEST].put_item(TableName=name, Item={"pk": {"S": f"west-{n}"}})
        clients[EAST].delete_item(TableName=name, Key={"pk": {"S": f"old-{n}"}})
    add(clients[WEST], name, SOUTH)
    for round_ in range(3):
        for region in (EAST, WEST):
            item = {"pk": {"S": "contended"}, "by": {"S": region}, "n": {"N": str(round_)}}
            clients[region].put_item(TableName=name, Item=item)
    eventually(lambda: joined(clients, name, *NAMES), "three are joined")
    clients[SOUTH].put_item(TableName=name, Item={"pk": {"S": "south"}})
    eventually(lambda: alike(clients, name, *NAMES), "all hold the same")
    found = scan(clients[SOUTH], name)
    assert set(found) == {*(f"old-{n}" for n in range(10, 30)), *(f"west-{n}" for n in range(10)), "contended", "south"}
    assert found["contended"]["n"] == {"N": "2"}
    clients[EAST].update_table(TableName=name, ReplicaUpdates=[{"Delete": {"RegionName": SOUTH}}])
    eventually(lambda: name not in clients[SOUTH].list_tables()["TableNames"], "it is gone")
    eventually(lambda: joined(clients, name, EAST, WEST), "the others know")
    clients[EAST].put_item(TableName=name, Item={"pk": {"S": "after"}})
    eventually(lambda: alike(clients, name, EAST, WEST), "they go on")
    assert "after" in scan(clients[WEST], name)
    assert "south" in scan(clients[EAST], name), "what a region wrote stays when it goes"
