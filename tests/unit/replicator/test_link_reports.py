"""What the commands print about a link that is held, and about the orders that release it."""

import json
from types import SimpleNamespace

import pytest

from tests.support.samples.regional import EAST, WEST, global_table
from trizone.cli import region_repairs
from trizone.cli.regions import show_status
from trizone.cli.report import show
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.link_states import explanation, with_link
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import LinkRecord
from trizone.errors import CommandError
from trizone.replicator.status import TableLink
from trizone.toolkit.client.link_status import links_in_trouble
from trizone.toolkit.client.status_model import Status

HELD = LinkRecord("HELD", since_ms=1_000, undecided=((WEST, 3),))


def held(region, other):
    table = global_table(EAST, WEST)[region]
    return with_link(table, replica_of(table, other), HELD)


def test_the_status_of_regions_explains_a_link_once(capsys):
    found = {}
    for region, other in ((EAST, WEST), (WEST, EAST)):
        table = held(region, other)
        link = TableLink(table.name, other, "ACTIVE", [], HELD, explanation(table, replica_of(table, other)))
        found[region] = regions_pb2.StatusReply(links=[link.to_wire(now=61.0)])
    show_status(found, as_json=False)
    shown = capsys.readouterr().out
    assert shown.splitlines()[1].split()[2:4] == ["HELD", "60.0"]
    assert shown.count(f"trizone regions trust {table.name} REGION") == 1


def test_the_status_of_the_cluster_names_the_link(capsys):
    tables = [held(EAST, WEST), global_table(EAST, WEST)[EAST]]
    status = Status(endpoint="", processes=(), partitions=(), auto_admins=(), region_links=links_in_trouble(tables, {}))
    show(status, as_json=False)
    assert f"between {EAST} and {WEST} is held" in capsys.readouterr().out
    show(status, as_json=True)
    (link,) = json.loads(capsys.readouterr().out)["region_links"]
    assert (link["region"], link["state"]) == (WEST, "held")


@pytest.mark.parametrize(
    ("reply", "message"),
    [({}, "has no held link to"), ({"links": ["a and b"], "errors": ["c is down"]}, "c is down. Repeat the command")],
)
def test_trust_fails_unless_it_has_released_every_link(reply, message):
    client = SimpleNamespace(repair_links=lambda *_: regions_pb2.RepairReply(**reply))
    with pytest.raises(CommandError, match=message):
        region_repairs.trust(client, "orders", [WEST])
