"""Creates and deletes the tables of a scenario's built-in workload, and deletes those that a killed run has left.

A table's name contains the name of its run's lease, which expires when the run dies.
"""

import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError
from trizone.scenario.lease import RENEWAL_INTERVAL_S, FaultLease
from trizone.toolkit.client.router_client import RouterClient

INDEX = "by-shelf"
TAG = "trizone-scenario"
_NAME = re.compile(rf"{TAG}-(?P<lease>[0-9a-f]{{12}})-(?:items|accounts)")


class WorkloadTables(NamedTuple):
    """The names of the workload's two tables. Each transaction of a transfer writes both, so it spans partitions."""

    items: str
    accounts: str


def key_of(name: str) -> dict[str, Any]:
    """Return the key of the item `name`, in either table."""
    return {"id": {"S": name}}


def number_in(item: dict[str, Any] | None) -> int | None:
    """Return the number in the item's attribute `n`, or None if the item or the number is missing."""
    return int(item["n"]["N"]) if item and "N" in item.get("n", ()) else None


@contextmanager
def own_tables(
    router: RouterClient, lease: FaultLease, region: str, say: Callable[[str], None]
) -> Iterator[WorkloadTables]:
    """Create the run's tables, and delete them after the block."""
    tables = WorkloadTables(*(f"{TAG}-{lease.name}-{kind}" for kind in WorkloadTables._fields))
    try:
        for name in tables:
            router.create_and_wait(_definition(name, region, has_index=name == tables.items))
        yield tables
    finally:
        with suppress(ClientError):
            lease.clear()  # a fault could prevent the deletion
        for name in tables:
            _delete(router, name, say)
    # The clean-up at this run's start missed any run that had just been killed, because its lease had not expired yet.
    remove_leftovers(router, lease, region, say)


def remove_leftovers(router: RouterClient, lease: FaultLease, region: str, say: Callable[[str], None]) -> None:
    """Delete the tables that have both the name and the tag of a run whose lease has ended. In doubt, they stay."""
    with suppress(ApiError, ClientError):
        names = router.listed("ListTables", "TableNames", "TableName")
        owners = {name: found["lease"] for name in names if (found := _NAME.fullmatch(name))}
        living = lease.living()
        orphans = [name for name, owner in owners.items() if owner not in living and _is_tagged(router, name, region)]
        if orphans:
            # The control plane forgets all leases when it restarts. Give living runs time to renew theirs.
            time.sleep(4 * RENEWAL_INTERVAL_S)
        for name in orphans:
            if owners[name] not in lease.living():
                say(f"Deleting the table {name}, which an earlier run has left.")
                _delete(router, name, say)


def _tag(name: str, region: str) -> dict[str, str]:
    """Return the tag that marks a workload's table. It does not match a copy with another name or region."""
    return {"Key": TAG, "Value": f"{region}/{name}"}


def _is_tagged(router: RouterClient, name: str, region: str) -> bool:
    arn = router.call("DescribeTable", TableName=name)["Table"]["TableArn"]
    return _tag(name, region) in router.listed("ListTagsOfResource", "Tags", "NextToken", ResourceArn=arn)


def _delete(router: RouterClient, name: str, say: Callable[[str], None]) -> None:
    try:
        router.call("DeleteTable", TableName=name)
    except ApiError as error:
        if error.type != "ResourceNotFoundException":
            say(f"The table {name} is left for the next run to delete: {error.message}")


def _definition(name: str, region: str, *, has_index: bool) -> dict[str, Any]:
    request: dict[str, Any] = {
        "TableName": name,
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "BillingMode": "PAY_PER_REQUEST",
        "Tags": [_tag(name, region)],
    }
    if has_index:
        keys = [{"AttributeName": "shelf", "KeyType": "HASH"}]
        request["AttributeDefinitions"].append({"AttributeName": "shelf", "AttributeType": "N"})
        request["GlobalSecondaryIndexes"] = [
            {"IndexName": INDEX, "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}
        ]
    return request
