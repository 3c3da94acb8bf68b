"""What one UpdateTable request may change together. Expected texts: see `trizone/api/tables/update_rules.py`."""

from itertools import combinations
from typing import Any

import pytest

from tests.support.fakes.router_tables import INVALID, UNITS
from trizone.api.tables.update_rules import check_changes, occupies_table
from trizone.dynamo.errors import ApiError

NONE = (
    "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates, "
    "SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, ReplicaTransitRoleArn, MultiRegionConsistency, "
    "DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput or TableClass is required"
)
ON_DEMAND = {"BillingMode": "PAY_PER_REQUEST"}
PROVISIONED = {"BillingMode": "PROVISIONED"}
IOPS = {"ProvisionedThroughput": UNITS}
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}
ENCRYPTION = {"SSESpecification": {"Enabled": True}}
CLASS = {"TableClass": "STANDARD"}
PROTECTION = {"DeletionProtectionEnabled": False}
CEILING = {"OnDemandThroughput": {"MaxReadRequestUnits": 5}}
WARM = {"WarmThroughput": {"ReadUnitsPerSecond": 13_000}}
REPLICA = {"ReplicaUpdates": [{"Create": {"RegionName": "eu-west-1"}}]}
MAKE = {"GlobalSecondaryIndexUpdates": [{"Create": {"IndexName": "by_g"}}]}
CHANGE = {"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "by_g"}}]}
DROP = {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "by_g"}}]}

SINGLE: list[dict[str, Any]] = [
    ON_DEMAND,
    IOPS,
    STREAM,
    ENCRYPTION,
    CLASS,
    PROTECTION,
    CEILING,
    WARM,
    REPLICA,
    MAKE,
    CHANGE,
    DROP,
]
ALONE: list[tuple[dict[str, Any], str]] = [
    (REPLICA, "Replica modification must be the only operation in the request"),
    (ENCRYPTION, "Server-Side Encryption modification must be the only operation in the request"),
    (CLASS, "TableClass modification must be the only operation in the request"),
    (PROTECTION, "DeletionProtection modification must be the only operation in the request"),
    (WARM, "WarmThroughput must be the only operation in the request"),
]


def refused(*members: dict[str, Any]) -> str:
    """The text of the error for a request of all these members, "" for none."""
    body: dict[str, Any] = {"TableName": "abc"}
    for each in members:
        body |= each
    try:
        check_changes(body)
    except ApiError as error:
        return error.message.removeprefix(INVALID)
    return ""


@pytest.mark.parametrize("member", SINGLE)
def test_one_change_alone(member: dict[str, Any]) -> None:
    assert refused(member) == ""
    assert refused(member, {"AttributeDefinitions": []}) == ""


@pytest.mark.parametrize(
    "member",
    [{}, {"AttributeDefinitions": []}, {"GlobalSecondaryIndexUpdates": []}, {"OnDemandThroughput": {}}],
)
def test_no_change(member: dict[str, Any]) -> None:
    assert refused(member) == NONE


def test_exclusive_changes_are_refused_beside_others() -> None:
    """And of two such changes, the one that is named."""
    for (first, text), (second, _) in combinations(ALONE, 2):
        assert refused(first, second) == refused(second, first) == text
    for member, text in ALONE:
        for other in (ON_DEMAND, IOPS, STREAM, CEILING, CHANGE, *(() if member is WARM else (DROP,))):
            assert refused(member, other) == text


@pytest.mark.parametrize(
    ("first", "second", "text"),
    [
        (STREAM, IOPS, "You cannot modify stream status while updating table IOPS"),
        (STREAM, PROVISIONED | IOPS, "You cannot modify stream status while updating table IOPS"),
        (MAKE, IOPS, "You cannot create or delete index while updating table IOPS"),
        (DROP, IOPS, "You cannot create or delete index while updating table IOPS"),
        (MAKE, STREAM, "You cannot create or delete index while changing stream status"),
        (MAKE, WARM, "Create global secondary index cannot be specified when updating WarmThroughput"),
        (DROP, WARM, "Delete global secondary index cannot be specified when updating WarmThroughput"),
        (CEILING, STREAM, "OnDemandThroughput can only be combined with BillingMode in an UpdateTable request"),
        ({"GlobalSecondaryIndexUpdates": []}, PROTECTION, "List of GlobalSecondaryIndexUpdates is empty"),
    ],
)
def test_two_changes_that_exclude_each_other(first: dict[str, Any], second: dict[str, Any], text: str) -> None:
    assert refused(first, second) == text


@pytest.mark.parametrize(
    "members",
    [
        (ON_DEMAND, STREAM),
        (ON_DEMAND, CEILING),
        (ON_DEMAND, MAKE),
        (IOPS, CHANGE),
        (PROVISIONED, IOPS, CHANGE),
        (PROTECTION, {"WarmThroughput": {}}),
    ],
)
def test_changes_that_go_together(members: tuple[dict[str, Any], ...]) -> None:
    assert refused(*members) == ""


def test_only_some_changes_show_the_whole_table_as_updating() -> None:
    """DDB-TABLE-410: the table itself, or only a part of it."""
    whole = [member for member in SINGLE if occupies_table(member)]
    assert whole == [ON_DEMAND, IOPS, STREAM, CLASS, REPLICA, MAKE, DROP]


def index_change(**members):
    return {"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "by_g", **members}}]}


def test_warm_throughput_is_the_only_change_of_the_table_and_of_each_index():
    alone = "WarmThroughput must be the only operation in the request"
    assert (refused(WARM, index_change(**WARM)), refused(WARM, index_change(**IOPS))) == ("", alone)
    for members in ([ON_DEMAND, index_change(**WARM)], [index_change(**WARM, **CEILING)]):
        assert refused(*members) == f"{alone} for index by_g"
