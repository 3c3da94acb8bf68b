"""Validates and applies UpdateTable's ReplicaUpdates, and describes a global table's replicas.

A global table has an *entry* (`RegionReplica`) for each region, including its own. A strongly consistent one also has a
*journal*, the log through which all its regions write. That becomes its `ended_journal` when it ends.

An entry is `RegionReplica(region, number, since, state, by)`. New ones pass 0 and leave the number to `with_entry`.
`since` is when the region was added or removed, in milliseconds, and `by` is the region that received that request.
`table.region` is the local region, and is empty unless the table is global.

The region that receives the request records the change in its catalog, and its replicator carries it out. Messages
follow DynamoDB in October 2026 (DDB-TABLE-223 and 307 in the findings of AWS's controller for Kubernetes) and public
reports. All checks raise ApiError.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec

from trizone.api.tables import table_checks as checks
from trizone.api.tables.description_parts import warm_throughput
from trizone.api.tables.encryption import key_of
from trizone.api.tables.stream_definitions import changed_streams
from trizone.api.tables.table_checks import INVALID
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID
from trizone.dynamo.definition.field_rules import Scope, differ_in
from trizone.dynamo.errors import ApiError, resource_in_use, validation
from trizone.dynamo.link_states import explanation
from trizone.dynamo.regions import PRESENT, made_global, next_since, replica_of, with_entry
from trizone.dynamo.scaling import with_inherited_targets
from trizone.dynamo.table import Journal, RegionReplica, Table

ACTIONS: Final = ("Create", "Update", "Delete", "Disassociate")
OVERRIDES: Final = (
    "OnDemandThroughputOverride",
    "GlobalSecondaryIndexes",
    "TableClassOverride",
)
"""The settings for a single replica that Trizone does not support."""
READ_OVERRIDE: Final = "ProvisionedThroughputOverride"
SOURCE_MS: Final = 86_400_000
"""How long a region cannot be removed after it was the source of a new replica."""
VIEW: Final = "NEW_AND_OLD_IMAGES"
NO_ACTIONS: Final = "There are no actions specified in the Replica Update Action of the request."

ENDING: Final = ("ENDING", "FORCED")
"""The states of a journal whose other regions are about to go."""

_SHOWN: Final = {"CREATING": "CREATING", "FILLING": "CREATING", "ACTIVE": "ACTIVE", "DELETING": "DELETING"}
"""The ReplicaStatus for each state in which an entry counts as an existing replica."""
_SHOWN_LINKS: Final = {"BROKEN": "REGION_DISABLED", "HELD": "REGION_DISABLED", "REFILLING": "UPDATING"}
"""The closest of DynamoDB's values for a replica whose link to this region is not intact."""


def check_replica_updates(updates: Sequence[Mapping[str, Any]], region: str) -> None:
    """Validate the updates as far as that is possible without the table. `region` is the local region."""
    named = []
    for update in updates:
        given = [action for action in ACTIONS if update.get(action) is not None]
        if not given:
            raise validation(NO_ACTIONS)
        if len(given) > 1:
            raise validation("Update table operation with more than one type of replica actions not allowed.")
        if given == ["Disassociate"]:
            raise checks.not_supported("Disassociate")
        wanted = update[given[0]]
        checks.refuse(wanted, OVERRIDES)
        if given == ["Update"] and not wanted.keys() & {READ_OVERRIDE, "KMSMasterKeyId"}:
            raise validation(NO_ACTIONS)
        named.append(wanted["RegionName"])
    for name in named:
        if name == region:
            raise validation(
                "Cannot add or delete the local region through ReplicaUpdates. Use CreateTable, DeleteTable, or "
                "UpdateTable as required."
            )
        if named.count(name) > 1:
            raise validation(f"{INVALID}Only one replica update per region is allowed simultaneously. Region: {name}")


def with_replica_updates(
    table: Table,
    updates: Sequence[Mapping[str, Any]],
    region: str,
    regions: Collection[str],
    now: float,
    *,
    needs_stream: bool = True,
    account_id: str = DEFAULT_ACCOUNT_ID,
) -> Table:
    """Apply the replica updates to the table. `regions` are all available regions."""
    for update in updates:
        if (wanted := update.get("Create")) is not None:
            table = with_replica(table, wanted["RegionName"], region, regions, now, needs_stream=needs_stream)
            table = _with_key(_with_read_override(table, wanted), wanted, account_id)
        elif (wanted := update.get("Update")) is not None:
            if not is_replica(table, wanted["RegionName"]):
                raise replica_not_found(table, wanted["RegionName"])
            if READ_OVERRIDE in wanted:
                table = _with_read_override(table, wanted)
            if "KMSMasterKeyId" in wanted:
                table = _with_key(table, wanted, account_id)
        elif (wanted := update.get("Delete")) is not None:
            table = without_replica(table, wanted["RegionName"], region, now)
    return table


def _with_key(table: Table, wanted: Mapping[str, Any], account_id: str) -> Table:
    """Set a replica's own KMS key, or clear it if the action has none."""
    region = wanted["RegionName"]
    keys = {other: key for other, key in table.replica_keys.items() if other != region}
    if key := wanted.get("KMSMasterKeyId"):
        keys[region] = key_of({"SSEType": "KMS", "KMSMasterKeyId": key}, region, account_id)
    return msgspec.structs.replace(table, replica_keys=keys)


def _with_read_override(table: Table, wanted: Mapping[str, Any]) -> Table:
    """Set a replica's own read capacity, or clear it if the action has none."""
    region = wanted["RegionName"]
    units = wanted.get(READ_OVERRIDE, {}).get("ReadCapacityUnits")
    overrides = {other: read for other, read in table.read_overrides.items() if other != region}
    if units is not None:
        if table.billing == "PAY_PER_REQUEST":
            raise validation(f"{INVALID}{READ_OVERRIDE} cannot be specified when BillingMode is PAY_PER_REQUEST")
        checks.check_throughput_bounds({"ReadCapacityUnits": units, "WriteCapacityUnits": table.throughput.write})
        overrides[region] = units
    return msgspec.structs.replace(table, read_overrides=overrides)


def with_replica(
    table: Table, added: str, region: str, regions: Collection[str], now: float, *, needs_stream: bool = True
) -> Table:
    """Return the table with a replica that is to be created in the region `added`. `region` is the local one."""
    if added not in regions:
        raise validation(
            f"Region {added} is not supported. The latest version of global tables are only supported in the following "
            f"regions: [{', '.join(sorted(regions))}]"
        )
    entry = replica_of(table, added)
    if entry is not None and _SHOWN.get(entry.state) == "CREATING":
        raise resource_in_use("The resource which you are attempting to change is in use.")
    if is_replica(table, added):
        raise validation(
            f"Failed to create a the new replica of table with name: ‘{table.name}’ because one or more replicas "
            "already existed as tables."
        )
    if needs_stream:
        table = _with_stream(table, now)
    table = with_inherited_targets(table, region, added)
    if table.ended_journal is not None:  # stop showing why an earlier attempt at strong consistency failed
        table = msgspec.structs.replace(table, ended_journal=msgspec.structs.replace(table.ended_journal, failure=""))
    table = made_global(table, region, int(now * 1000))
    if not table.global_version:
        table = msgspec.structs.replace(table, global_version="2019.11.21")
    return with_entry(table, RegionReplica(added, 0, next_since(table, int(now * 1000)), "CREATING", region))


def _with_stream(table: Table, now: float) -> Table:
    """Enable the stream of both images that a global table needs. A stream of another view type is an error."""
    if table.stream is None:
        specification = {"StreamEnabled": True, "StreamViewType": VIEW}
        return msgspec.structs.replace(table, streams=changed_streams(table, specification, now))
    if table.stream.view != VIEW:
        raise validation(
            f"{INVALID}Table {table.name} must have its stream enabled with the view type {VIEW} to have replicas"
        )
    return table


def without_replica(table: Table, removed: str, region: str, now: float, state: str = "DELETING") -> Table:
    """Return the table with the replica in the region `removed` marked for deletion.

    With the state CUT_OFF, that replica stays as an independent table instead.
    """
    if not is_replica(table, removed):
        raise replica_not_found(table, removed)
    check_no_source(table, removed, now)
    entry = RegionReplica(removed, 0, next_since(table, int(now * 1000)), state, region)  # type: ignore[arg-type]
    return with_entry(table, entry)


def check_no_source(table: Table, removed: str, now: float) -> None:
    """Refuse to remove a region that recently was the source of new replicas, while they exist."""
    since = int(now * 1000) - SOURCE_MS
    if table.global_version == "2019.11.21" and any(
        replica.by == removed and replica.region != removed and replica.state in PRESENT and replica.since > since
        for replica in table.replicas
    ):
        raise validation(
            "Replica cannot be deleted because it has acted as a source region for new replica(s) being added to the "
            "table in the last 24 hours."
        )


def replica_not_found(table: Table, region: str) -> ApiError:
    """Return the error for a region without a replica. DynamoDB's message differs if the table has none at all."""
    if not other_replicas_of(table):
        return validation(
            "Replica specified in the Replica Update or Replica Delete action of the request was not found."
        )
    return validation(
        "Update global table operation failed because one or more replicas were not part of the global table. Please "
        f"retry the request without these replicas: [{region}]."
    )


def is_replica(table: Table, region: str) -> bool:
    """Return whether the region has a replica of the table, or is about to get one."""
    entry = replica_of(table, region)
    return entry is not None and entry.state in PRESENT


def other_replicas_of(table: Table) -> list[RegionReplica]:
    """Return the replicas in other regions, including those being removed; none if this region has left."""
    own = replica_of(table, table.region) if table.region else None
    if own is None or own.state not in _SHOWN:
        return []
    return [replica for replica in table.replicas if replica.region != table.region and replica.state in _SHOWN]


def leaving(table: Table, now: float) -> Table:
    """Flag the local region as leaving. The other regions are notified before the table is deleted."""
    check_no_source(table, table.region, now)
    return with_entry(
        table, RegionReplica(table.region, 0, next_since(table, int(now * 1000)), "DELETING", table.region)
    )


def with_shared_changes(before: Table, after: Table, now: float) -> Table:
    """Flag the table for replication if settings that all regions share have changed."""
    if not after.region or not before.region or not differ_in(before, after, Scope.SHARED):
        return after
    # The timestamp must rise even if the clock has stepped back.
    return msgspec.structs.replace(after, settings_changed=max(int(now * 1000), before.settings_changed + 1))


def describe_replicas(table: Table) -> dict[str, Any]:
    """Return the replica members of a table's description, which list only the other regions."""
    found = [
        {"RegionName": replica.region, "ReplicaStatus": status_in(table, replica)}
        | link_members(table, replica)
        | _indexes(table)
        | _override(table, replica.region)
        | _kms_key(table, replica.region)
        for replica in other_replicas_of(table)
    ]
    reason = table.ended_journal.failure if table.ended_journal else ""
    or_too_old = ", or that region must be upgraded for vector indexes" if table.vector_indexes else ""
    failed = [
        {
            "RegionName": replica.region,
            "ReplicaStatus": "CREATION_FAILED",
            "ReplicaStatusDescription": reason
            or f"Failed to create a the new replica: a table of this name exists there{or_too_old}",
        }
        for replica in table.replicas
        if replica.state == "CREATION_FAILED"
    ]
    members = {
        "Replicas": found + failed,
        "GlobalTableWitnesses": witnesses_of(table),
        "MultiRegionConsistency": "STRONG" if table.journal else "",  # DynamoDB omits EVENTUAL
    }
    if table.global_version != "2019.11.21" or not any(members.values()):
        return {}
    return {"GlobalTableVersion": table.global_version} | {name: value for name, value in members.items() if value}


def witnesses_of(table: Table) -> list[dict[str, str]]:
    """Return the description's GlobalTableWitnesses. A witness whose table could not be created is not shown."""
    journal = table.journal or table.ended_journal
    if journal is None or not journal.witness or journal.failure:
        return []
    return [
        {"RegionName": journal.witness, "WitnessStatus": _status_of_journal(journal) if table.journal else "DELETING"}
    ]


def status_in(table: Table, replica: RegionReplica) -> str:
    """Return a replica's ReplicaStatus. The regions of a strongly consistent table come and go together."""
    return _status_of_journal(table.journal) if table.journal and replica.state in PRESENT else status_of(replica)


def _status_of_journal(journal: Journal) -> str:
    if journal.state in ENDING:
        return "DELETING"
    return "ACTIVE" if journal.state == "ACTIVE" else "CREATING"


def status_of(replica: RegionReplica) -> str:
    """Return the ReplicaStatus of the entry alone, regardless of any journal."""
    return _SHOWN[replica.state]


def link_members(table: Table, replica: RegionReplica) -> dict[str, Any]:
    """Return the members that replace a replica's status while its link is not intact."""
    link = replica.link
    if replica.state not in PRESENT or link.state not in _SHOWN_LINKS:
        return {}
    members = {"ReplicaStatus": _SHOWN_LINKS[link.state], "ReplicaStatusDescription": explanation(table, replica)}
    return members if link.state == "REFILLING" else {**members, "ReplicaInaccessibleDateTime": link.since_ms / 1000}


def _kms_key(table: Table, region: str) -> dict[str, Any]:
    key = table.replica_keys.get(region)
    return {"KMSMasterKeyId": key} if key else {}


def _indexes(table: Table) -> dict[str, Any]:
    if not table.global_indexes:
        return {}
    return {"GlobalSecondaryIndexes": [{"IndexName": index.name} for index in table.global_indexes]}


def _override(table: Table, region: str) -> dict[str, Any]:
    """Return the members that describe a replica's own read capacity, if it has one."""
    if (read := table.read_overrides.get(region)) is None:
        return {}
    warm = max(read, table.warm_read), max(table.throughput.write, table.warm_write)
    return {READ_OVERRIDE: {"ReadCapacityUnits": read}, "WarmThroughput": warm_throughput(warm)}
