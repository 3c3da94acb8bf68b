"""What DynamoDB shows and refuses while it creates, updates or deletes a table.

Errors and texts: DDB-TABLE-001, 002, 005, 006, 115, 135, 148 to 150, 159 and 369 in the findings of AWS's controller
for Kubernetes (aws-controllers-k8s/dynamodb-controller, docs/api-quirks).

Trizone makes these changes at once. The fault slow-table (`transitions.py`) imitates DynamoDB's delay with these rules.
A `Transition` is a change that is shown as unfinished. Its `status` is the table's meanwhile, which is ACTIVE if only
indexes are busy, and `indexes` has their statuses. `change` is the member of UpdateTable that *occupies* the table,
that is, makes it UPDATING. `version` and `description` are the table's from before the change.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from trizone.api.tables.index_updates import only_one_index
from trizone.api.tables.update_rules import INDEX_UPDATES, OCCUPYING, creates_or_deletes, occupies_table
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.faults.messages import Transition
from trizone.dynamo.errors import ApiError, resource_in_use, validation
from trizone.router.tables.table_lookup import table_in_use

_INDEX_LISTS: Final = ("GlobalSecondaryIndexes", "VectorIndexes")
_INDEX_STATUSES: Final = {"Create": "CREATING", "Update": "UPDATING", "Delete": "DELETING"}
_THROUGHPUT: Final = ("BillingMode", "ProvisionedThroughput")


def update_phases(
    start: Transition, body: Mapping[str, Any], describe: Callable[[], dict[str, Any]]
) -> list[Transition]:
    """Return the phases of an UpdateTable request, which are none if DynamoDB makes the change at once.

    `start` identifies the table, and `describe` describes it before the change. A new index has two phases: the table
    is UPDATING during its allocation, and ACTIVE during its backfill.
    """
    indexes = dict(_index_changes(body))
    first = replace(
        start,
        status="UPDATING" if occupies_table(body) else "ACTIVE",
        change=next((member for member in OCCUPYING if body.get(member)), ""),
        indexes=indexes,
        description=describe() if "DELETING" in indexes.values() else {},
    )
    if added := {name: status for name, status in indexes.items() if status == "CREATING"}:
        return [first, replace(start, status="ACTIVE", indexes=added)]
    return [first] if indexes or first.status == "UPDATING" else []


def is_shown(transition: Transition, topology: Topology) -> bool:
    """Return whether the catalog has the transition's change, and no later one has undone it."""
    table = topology.table_named(transition.table)
    if transition.status == "DELETING":
        return table is None
    if table is None or table.table_id != transition.table_id:
        return False
    added = {name for name, status in transition.indexes.items() if status == "CREATING"}
    is_changed = topology.tables[table.id].version > transition.version
    return is_changed and added <= {index.name for index in table.derived_indexes}


def show(transition: Transition, description: dict[str, Any]) -> None:
    """Amend a TableDescription with the statuses of a transition."""
    if transition.status != "ACTIVE":
        description["TableStatus"] = transition.status
    for member in _INDEX_LISTS:
        # A deleted index is already gone from the catalog, so it is put back from the earlier description.
        for index in transition.description.get(member, ()):
            is_listed = any(each["IndexName"] == index["IndexName"] for each in description.get(member, ()))
            if transition.indexes.get(index["IndexName"]) == "DELETING" and not is_listed:
                description.setdefault(member, []).append(dict(index))
                description["AttributeDefinitions"] = transition.description["AttributeDefinitions"]
        for index in description.get(member, ()):
            if transition.status in ("CREATING", "DELETING"):
                index["IndexStatus"] = transition.status
            elif status := transition.indexes.get(index["IndexName"]):
                index["IndexStatus"] = status
                if status == "CREATING":
                    index["Backfilling"] = transition.status == "ACTIVE"


def refusal(transition: Transition, operation: str, body: Mapping[str, Any]) -> ApiError | None:
    """Return the error of a request for the transition's table.

    Without one, the request runs as usual, except that a table which is CREATING or DELETING counts as missing.
    """
    name, status = transition.table, transition.status
    if status in ("UPDATING", "ACTIVE"):
        if operation == "UpdateTable":
            return _refused_index_update(transition, body) or _refused_update(transition, body)
        return _refused_deletion(transition) if operation == "DeleteTable" else None
    if operation == "DescribeTimeToLive":
        return validation(
            f"Cannot describe time to live while table is in {status} state: Current table state is {status}"
        )
    if operation in ("UpdateTable", "DeleteTable") or (operation, status) == ("CreateTable", "CREATING"):
        return table_in_use(name, status)
    if operation in ("CreateTable", "ImportTable"):
        return resource_in_use(f"Table already exists: {name}")
    if body.get("TargetTableName") == name:
        return ApiError("TableAlreadyExistsException", f"Table already exists: {name}")
    return None


def refused_index_read(transition: Transition, operation: str, index: str) -> ApiError | None:
    """Return the error of a read of this index of the transition's table."""
    if transition.indexes.get(index) != "CREATING":
        return None
    if operation != "SearchVectors":
        return validation(f"Cannot read from backfilling global secondary index: {index}")
    if transition.status == "ACTIVE":
        return validation(f"Cannot search backfilling vector index: {index}")
    return validation(f"The table does not have the specified index: {index}")


def _index_changes(body: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield each index that an UpdateTable request changes, with its status meanwhile."""
    for update in (each for member in INDEX_UPDATES for each in body.get(member) or ()):
        yield from ((update[verb]["IndexName"], status) for verb, status in _INDEX_STATUSES.items() if update.get(verb))


def _refused_deletion(transition: Transition) -> ApiError:
    if transition.indexes:
        return _in_use("Cannot delete table while indexes are being created, updated, or deleted.")
    if transition.change == "StreamSpecification":
        return _in_use("Cannot delete table while stream is being enabled/disabled.")
    return table_in_use(transition.table, "UPDATING")


def _refused_index_update(transition: Transition, body: Mapping[str, Any]) -> ApiError | None:
    for index, wanted in _index_changes(body):
        status = transition.indexes.get(index)
        if (status, wanted, transition.status) == ("CREATING", "DELETING", "ACTIVE"):
            return None  # an index may be deleted during its backfill
        if status is not None:
            verb = f"{status.removesuffix('ING').lower()}ed"
            return _in_use(f"Index is being {verb}. Table: {transition.table} Index: {index}")
    is_building = not {"CREATING", "DELETING"}.isdisjoint(transition.indexes.values())
    return only_one_index() if is_building and creates_or_deletes(body) else None


def _refused_update(transition: Transition, body: Mapping[str, Any]) -> ApiError | None:
    if transition.status == "ACTIVE" or not (occupies_table(body) or body.get("OnDemandThroughput")):
        return None
    if transition.change not in _THROUGHPUT:
        return table_in_use(transition.table, "UPDATING")
    if body.get("StreamSpecification"):
        return _in_use(f"Can't enable or disable stream while table IOPS are being updated. Table: {transition.table}")
    if not occupies_table(body):
        return _in_use("OnDemandThroughput cannot be updated while BillingMode update is in progress")
    return _in_use(f"Table IOPS are currently being updated. Table: {transition.table}")


def _in_use(detail: str) -> ApiError:
    return resource_in_use(f"Attempt to change a resource which is still in use: {detail}")
