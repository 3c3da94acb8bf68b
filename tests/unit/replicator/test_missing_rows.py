"""An item without a tombstone counts as deleted only with proof that it had arrived, or by an operator's word."""

import pytest
from msgspec.structs import replace

from tests.support.samples.regional import EAST, SOUTH, WEST, global_table
from trizone.cluster.wire.storage_pb2 import RegionalRow
from trizone.dynamo.regions import replica_of, with_state
from trizone.dynamo.table import LinkRecord
from trizone.replicator.missing_rows import MissingRow, judge

TABLES = global_table(EAST, WEST, SOUTH)
KEPT, DELETED, UNDECIDED = MissingRow.KEPT, MissingRow.DELETED, MissingRow.UNDECIDED
STAMP = 500


def verdict(writer, receipt="UNKNOWN", horizon=STAMP, table=TABLES[EAST], **link):
    """Judge a row that WEST has."""
    holder = replace(replica_of(table, WEST), link=LinkRecord("REFILLING", **link))
    return judge(RegionalRow(stamp=STAMP, region=writer, receipt=receipt), table, holder, horizon)


@pytest.mark.parametrize(
    ("writer", "receipt", "horizon", "expected"),
    [
        (EAST, "UNKNOWN", 0, DELETED),
        (WEST, "RECEIVED", 0, DELETED),
        (WEST, "UNCONFIRMED", STAMP, UNDECIDED),
        (WEST, "UNKNOWN", STAMP, DELETED),
        (SOUTH, "UNKNOWN", STAMP, DELETED),
        (SOUTH, "UNKNOWN", STAMP - 1, UNDECIDED),
    ],
)
def test_a_proof_counts_unless_the_region_has_gone_back(writer, receipt, horizon, expected):
    assert verdict(writer, receipt, horizon, went_back=(WEST,)) is expected
    assert verdict(writer, receipt, horizon, went_back=(EAST,)) is UNDECIDED


@pytest.mark.parametrize("state", ["FILLING", "REMOVED", "CUT_OFF", "CREATION_FAILED"])
def test_the_horizon_covers_only_active_writers(state):
    table = with_state(TABLES[EAST], SOUTH, replica_of(TABLES[EAST], SOUTH).since, state)
    assert verdict(SOUTH, table=table) is UNDECIDED


def test_a_region_that_was_added_again_has_not_seen_its_earlier_writes():
    assert verdict(SOUTH, horizon=0, table=TABLES[SOUTH]) is UNDECIDED


@pytest.mark.parametrize(("trusted", "expected"), [((WEST,), KEPT), ((EAST,), DELETED), ((EAST, WEST), KEPT)])
def test_trust_decides_only_what_has_no_proof(trusted, expected):
    assert verdict(WEST, "UNCONFIRMED", trusted=trusted) is expected
    assert verdict(WEST, "RECEIVED", trusted=trusted) is DELETED
