"""Computes the API requests that bring a table to its *definition*: the properties that its stack wants. Pure.

A *step* is a function that takes a `TableState` and yields the requests for one aspect, such as billing. Steps send
nothing themselves; `stages.py` orders them, and a CloudFormation deployment sends their requests. The *earlier*
definitions are those that the table is being updated from. An *owner* of settings is the table or one of its indexes.
Only a strongly consistent global table has a `journal`.

Each step compares the definition with the table as it is now, so it can be repeated after an unknown outcome.
Most also require that the update `touches` the property: as on AWS, a change made outside the stack otherwise stays.

A definition's "Scaling" has the keys "direction/index/region". The index is empty for the table, and the region for
writes. A definition has the key `MODE` only if the table is to be strongly consistent.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import orjson
from msgspec.structs import replace

from trizone.api.scaling import names
from trizone.api.stacks.model import Definition, PropertyError, StackResource
from trizone.api.stacks.table_definition import (
    INDEX_IS_FIXED,
    INDEXES,
    MODE,
    VECTORS,
    WITNESSES,
    recovery_days,
    stream_view,
    tags_by_key,
    ttl_attribute,
)
from trizone.api.tables.description_parts import warm_units
from trizone.api.tables.replicas import ENDING, is_replica, status_in, witnesses_of
from trizone.dynamo.definition.members import attribute_definitions, index_of
from trizone.dynamo.errors import resource_in_use
from trizone.dynamo.regions import replica_of
from trizone.dynamo.scaling import find_target
from trizone.dynamo.table import Attachments, Index, ScalingDimension, Table

type ApiCall = tuple[str, dict[str, Any]]
"""An operation's name and its request."""
type Requests = Iterator[ApiCall]

_UNITS: Final = "ProvisionedThroughput"
_CEILINGS: Final = "OnDemandThroughput"
_WARM: Final = "WarmThroughput"
_PRECISION: Final = "ApproximateCreationDateTimePrecision"
_UPDATES: Final = {INDEXES: "GlobalSecondaryIndexUpdates", VECTORS: "VectorIndexUpdates"}
_LAYOUT: Final = ("KeySchema", "Projection", "VectorAttribute", "Dimensions", "DistanceFunction", "SearchSchema")
_TRACKING: Final = "TargetTrackingScalingPolicyConfiguration"
_NO_MAXIMUM: Final = -1
_POLICY_NAME_LENGTH_MAX: Final = 256


class TableState(NamedTuple):
    """A stack's table in one region: what is `wanted`, and what is `live`."""

    resource: StackResource
    live: Table
    arn: str
    region: str

    @property
    def wanted(self) -> Definition:
        """The definition that is being deployed."""
        return self.resource.definition

    def touches(self, *members: str, index: str = "") -> bool:
        """Return whether the table is new, or the template changes one of these properties of it or of `index`."""
        return self.resource.touches(lambda each: [_owner(each, index).get(member) for member in members])

    def dropped(self, part: Callable[[Definition], Mapping[str, Any]]) -> list[str]:
        """Return the keys that only earlier definitions have in the dictionary that `part` selects."""
        return sorted({name for each in self.resource.earlier for name in part(each)} - set(part(self.wanted)))

    def request(self, operation: str = "UpdateTable", **members: object) -> ApiCall:
        """Return a request for this table."""
        return operation, {"TableName": self.live.name, **members}

    def owners(self) -> Iterator[tuple[str, Table | Index]]:
        """Yield, each with its name, the table (named "") and its existing global indexes that the definition has."""
        yield "", self.live
        yield from ((each.name, each) for each in self.live.global_indexes if each.name in self.wanted.get(INDEXES, ()))


def create_request(name: str, wanted: Definition) -> dict[str, Any]:
    """Return the CreateTable request for a definition."""
    same = ("KeySchema", "BillingMode", _UNITS, _CEILINGS, _WARM, "TableClass", "DeletionProtectionEnabled")
    view = stream_view(wanted)
    request = {
        "TableName": name,
        **{member: wanted[member] for member in same if member in wanted},
        "AttributeDefinitions": attribute_definitions(wanted["AttributeDefinitions"]),
        "LocalSecondaryIndexes": list(wanted.get("LocalSecondaryIndexes", {}).values()),
        INDEXES: [_new_index(each) for each in wanted.get(INDEXES, {}).values()],
        VECTORS: list(wanted.get(VECTORS, {}).values()),
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": view} if view else None,
        "SSESpecification": _encryption(wanted),
        "Tags": _listed(wanted.get("Tags", {})),
        "ResourcePolicy": _policy(wanted),
    }
    return {member: value for member, value in request.items() if value}


def _owner(definition: Definition, index: str) -> dict[str, Any]:
    """Return the properties of an index, which are empty if it is not defined, or those of the table for ""."""
    if not index:
        return definition
    found: dict[str, Any] = definition.get(INDEXES, {}).get(index) or definition.get(VECTORS, {}).get(index, {})
    return found


def _new_index(index: dict[str, Any]) -> dict[str, Any]:
    """Return the properties that a request to create the index accepts."""
    return {member: value for member, value in index.items() if member != "ContributorInsightsSpecification"}


def _encryption(wanted: Definition) -> dict[str, Any]:
    """Return the definition's SSESpecification in the API's form, or {} for the default encryption."""
    given = dict(wanted.get("SSESpecification", {}))
    is_enabled = given.pop("SSEEnabled", False)
    return {"Enabled": True, "SSEType": "KMS", **given} if is_enabled else {}


def _listed(tags: Mapping[str, str]) -> list[dict[str, str]]:
    return [{"Key": key, "Value": value} for key, value in tags.items()]


def _policy(owner: Definition) -> str:
    """Return the resource policy as JSON text, or ""."""
    document = owner.get("ResourcePolicy", {}).get("PolicyDocument", "")
    return document if isinstance(document, str) else orjson.dumps(document).decode()


# --- capacity and indexes ---


def billing(state: TableState) -> Requests:
    """Set the billing mode and the provisioned units."""
    mode = state.wanted["BillingMode"]
    switches = mode != state.live.billing and state.touches("BillingMode")
    members: dict[str, Any] = {"BillingMode": mode} if switches else {}
    if mode == "PROVISIONED":
        members |= _provisioned_units(state, switches=switches)
    if members:
        yield state.request(**members)


def _provisioned_units(state: TableState, *, switches: bool) -> dict[str, Any]:
    """Return the members of UpdateTable that set the units of the table and its indexes.

    Units under auto scaling are set only when the table `switches` to provisioned billing.
    """
    members: dict[str, Any] = {}
    for name, owner in state.owners():
        units = dict(_owner(state.wanted, name)[_UNITS])
        current = {"ReadCapacityUnits": owner.throughput.read, "WriteCapacityUnits": owner.throughput.write}
        for way, region in (("Read", state.region), ("Write", "")):
            if not switches and f"{way}/{name}/{region}" in state.wanted.get("Scaling", ()):
                units[f"{way}CapacityUnits"] = current[f"{way}CapacityUnits"]
        if switches or (units != current and state.touches(_UNITS, index=name)):
            _add(members, name, {_UNITS: units})
    if switches:
        for index in state.live.global_indexes:
            if index.name not in state.wanted.get(INDEXES, ()):  # it needs units until it is deleted
                _add(members, index.name, {_UNITS: state.wanted[_UNITS]})
    return members


def _add(members: dict[str, Any], index: str, change: dict[str, Any]) -> dict[str, Any]:
    """Add a change of an index, or of the table for "", to the members of an UpdateTable request, and return them."""
    if index:
        members.setdefault("GlobalSecondaryIndexUpdates", []).append({"Update": {"IndexName": index, **change}})
    else:
        members.update(change)
    return members


def ceilings(state: TableState) -> Requests:
    """Set the maximum throughput of an on-demand table and its indexes."""
    if state.live.billing != "PAY_PER_REQUEST":
        return
    for name, owner in state.owners():
        current = {"MaxReadRequestUnits": owner.on_demand_read, "MaxWriteRequestUnits": owner.on_demand_write}
        wanted = dict.fromkeys(current, _NO_MAXIMUM) | _owner(state.wanted, name).get(_CEILINGS, {})
        if wanted != current and state.touches(_CEILINGS, index=name):
            yield state.request(**_add({}, name, {_CEILINGS: wanted}))


def warm_throughput(state: TableState) -> Requests:
    """Increase the warm throughput where the definition asks for more. It never falls."""
    for name, owner in state.owners():
        units = warm_units(state.live, owner) if isinstance(owner, Index) else warm_units(owner)
        current = dict(zip(("ReadUnitsPerSecond", "WriteUnitsPerSecond"), units, strict=True))
        wanted = _owner(state.wanted, name).get(_WARM, {})
        if raised := {member: value for member, value in wanted.items() if value > current[member]}:
            yield state.request(**_add({}, name, {_WARM: raised}))


def new_indexes(state: TableState) -> Requests:
    """Create the missing global and vector indexes, without waiting for their backfill."""
    existing = {index.name: index for index in state.live.derived_indexes}
    for kind, member in _UPDATES.items():
        for name, index in state.wanted.get(kind, {}).items():
            if not state.touches(*_LAYOUT, index=name):
                continue
            if name not in existing:
                updates = {member: [{"Create": _new_index(index)}]}
                yield state.request(
                    "UpdateTable",
                    AttributeDefinitions=attribute_definitions(state.wanted["AttributeDefinitions"]),
                    **updates,
                )
            elif index_layout(existing[name]) != index_layout(index_of(index)):
                raise PropertyError(INDEX_IS_FIXED[kind], kind)


def index_layout(index: Index) -> object:
    """Return what no update can change in an index. The order of a search schema does not count."""
    space = replace(index.vector, schema=tuple(sorted(index.vector.schema))) if index.vector else None
    return replace(index, vector=space).layout


def old_indexes(state: TableState) -> Requests:
    """Delete the indexes that the definition has lost."""
    for index in removed_indexes(state):
        yield state.request("UpdateTable", **{_UPDATES[_kind(index)]: [{"Delete": {"IndexName": index.name}}]})


def removed_indexes(state: TableState) -> list[Index]:
    """Return the table's indexes that only earlier definitions have."""
    dropped = {INDEXES: state.dropped(lambda each: each.get(INDEXES, {}))}
    dropped[VECTORS] = state.dropped(lambda each: each.get(VECTORS, {}))
    return [index for index in state.live.derived_indexes if index.name in dropped[_kind(index)]]


def _kind(index: Index) -> str:
    return INDEXES if index.vector is None else VECTORS


# --- settings ---


def changes_stream(state: TableState) -> bool:
    """Return whether the table has yet to get, lose or replace its stream."""
    current = state.live.stream.view if state.live.stream else ""
    return stream_view(state.wanted) != current and state.resource.touches(stream_view)


def stream(state: TableState) -> Requests:
    """Enable, disable or replace the stream, unless a replica that is to be removed still needs it.

    A stack replaces a stream with one request, so every write is in the old stream or in the new one.
    """
    if changes_stream(state) and not (state.live.journal is None and removed_regions(state)):
        view = stream_view(state.wanted)
        change = {"StreamEnabled": True, "StreamViewType": view} if view else {"StreamEnabled": False}
        yield state.request(StreamSpecification=change)


def first_stream(state: TableState) -> Requests:
    """Enable the stream ahead of its usual stage if replicas need it.

    Creating a replica can fail, so that should happen while the deployment can still be rolled back.
    """
    if state.live.stream is None and "Replicas" in state.wanted:
        yield from stream(state)


def encryption(state: TableState) -> Requests:
    """Change the encryption of an existing table. A new table gets it from CreateTable."""
    wanted = _encryption(state.wanted)
    key = state.live.sse_key
    is_in_effect = key == wanted.get("KMSMasterKeyId") or not (key or wanted)
    if not is_in_effect and any(_encryption(each) != wanted for each in state.resource.earlier):
        yield state.request(SSESpecification=wanted or {"Enabled": False})


def protection(state: TableState) -> Requests:
    """Enable or disable deletion protection."""
    wanted = state.wanted.get("DeletionProtectionEnabled", False)
    if wanted != state.live.deletion_protection and state.touches("DeletionProtectionEnabled"):
        yield state.request(DeletionProtectionEnabled=wanted)


def table_class(state: TableState) -> Requests:
    """Set the table class, which may change only twice in 30 days."""
    wanted = state.wanted.get("TableClass", "STANDARD")
    if wanted != (state.live.table_class or "STANDARD") and state.touches("TableClass"):
        yield state.request(TableClass=wanted)


def recovery(state: TableState) -> Requests:
    """Set the period of point-in-time recovery, or disable it."""
    days = recovery_days(state.wanted)
    member = "PointInTimeRecoverySpecification"
    if days != state.live.recovery_days and state.touches(member):
        wanted = {"PointInTimeRecoveryEnabled": bool(days), "RecoveryPeriodInDays": days or None}
        yield state.request("UpdateContinuousBackups", **{member: wanted})


def longer_recovery(state: TableState) -> Requests:
    """Enable or extend point-in-time recovery, which loses no restorable time."""
    if recovery_days(state.wanted) > state.live.recovery_days:
        yield from recovery(state)


def time_to_live(state: TableState) -> Requests:
    """Enable or disable time to live. It deletes items, and cannot be changed back at once."""
    wanted = ttl_attribute(state.wanted)
    current = state.live.ttl_attribute
    if wanted != current and state.resource.touches(ttl_attribute):
        change = {"Enabled": bool(wanted), "AttributeName": wanted or current}
        yield state.request("UpdateTimeToLive", TimeToLiveSpecification=change)


def insights(state: TableState) -> Requests:
    """Enable or disable Contributor Insights for the table and its indexes."""
    member = "ContributorInsightsSpecification"
    for name, owner in state.owners():
        given = _owner(state.wanted, name).get(member, {})
        mode = given.get("Mode", "ACCESSED_AND_THROTTLED_KEYS") if given.get("Enabled") else None
        current = state.live.insights.get(owner.table if isinstance(owner, Index) else owner.id)
        current_mode = current.mode if current and current.enabled else None
        if mode != current_mode and state.touches(member, index=name):
            change = {"ContributorInsightsAction": "ENABLE" if mode else "DISABLE", "ContributorInsightsMode": mode}
            yield state.request("UpdateContributorInsights", IndexName=name or None, **change)


def kinesis(state: TableState) -> Requests:
    """Enable, disable, replace or update the Kinesis destination."""
    member = "KinesisStreamSpecification"
    if not state.touches(member):
        return
    wanted = state.wanted.get(member, {})
    active = state.live.destination
    arn = wanted.get("StreamArn")
    precision = wanted.get(_PRECISION, "MILLISECOND")
    if active is not None and active.stream_arn != arn:
        yield state.request("DisableKinesisStreamingDestination", StreamArn=active.stream_arn)
    if arn and (active is None or active.stream_arn != arn):
        given = {"EnableKinesisStreamingConfiguration": {_PRECISION: precision}} if _PRECISION in wanted else {}
        yield state.request("EnableKinesisStreamingDestination", StreamArn=arn, **given)
    elif arn and active is not None and precision != (active.precision or "MILLISECOND"):
        given = {"UpdateKinesisStreamingConfiguration": {_PRECISION: precision}}
        yield state.request("UpdateKinesisStreamingDestination", StreamArn=arn, **given)


def attachments(state: TableState) -> Requests:
    """Set the table's tags and resource policy. Tags that were set outside the stack stay."""
    yield from _attach(state, state.arn, Attachments(state.live.tags, state.live.resource_policy), lambda each: each)


def stream_attachments(state: TableState) -> Requests:
    """Set the stream's tags and resource policy. A stream that is about to end keeps its own."""
    live = state.live
    if live.stream is not None and not changes_stream(state):
        current = live.stream_attachments.get(live.stream.label, Attachments())
        yield from _attach(state, f"{state.arn}/stream/{live.stream.label}", current, _of_stream)


def new_stream_attachments(state: TableState) -> Requests:
    """Set the tags and resource policy of a stream that may be new. A policy that it has is not sent again."""
    if (enabled := state.live.stream) is not None:
        has_policy = state.live.stream_attachments.get(enabled.label, Attachments()).resource_policy
        for operation, request in stream_attachments(state):
            if not (has_policy and operation == "PutResourcePolicy"):
                yield operation, request


def _of_stream(definition: Definition) -> Definition:
    """Return the definition's StreamSpecification, with its tags by key like a table's."""
    given = definition.get("StreamSpecification", {})
    return {**given, "Tags": tags_by_key(given.get("Tags", []))}


def _attach(state: TableState, arn: str, current: Attachments, part: Callable[[Definition], Definition]) -> Requests:
    """Set the tags and resource policy of a table or stream, whose properties `part` selects from a definition."""

    def tags(definition: Definition) -> dict[str, str]:
        return dict(part(definition).get("Tags", {}))

    def touches(member: str) -> bool:
        # Another view type means a new stream, which needs its tags and policy again.
        return state.resource.touches(lambda each: (part(each).get(member), part(each).get("StreamViewType")))

    if removed := [key for key in state.dropped(tags) if key in current.tags]:
        yield "UntagResource", {"ResourceArn": arn, "TagKeys": removed}
    if touches("Tags") and not tags(state.wanted).items() <= current.tags.items():
        yield "TagResource", {"ResourceArn": arn, "Tags": _listed(tags(state.wanted))}
    policy = _policy(part(state.wanted))
    if policy and touches("ResourcePolicy"):
        if current.resource_policy != policy:
            yield "PutResourcePolicy", {"ResourceArn": arn, "Policy": policy}
    elif not policy and current.resource_policy and any(_policy(part(each)) for each in state.resource.earlier):
        yield "DeleteResourcePolicy", {"ResourceArn": arn}


# --- replicas and their auto scaling ---


def new_replicas(state: TableState) -> Requests:
    """Create the missing replicas, and set each replica's own read units and KMS key.

    The replicas of a strongly consistent table are created in one request.
    """
    together = []
    for region, replica in state.wanted.get("Replicas", {}).items():
        units = replica.get(_UNITS, {}).get("ReadCapacityUnits")
        is_fixed = units is not None and f"Read//{region}" not in state.wanted.get("Scaling", ())
        change: dict[str, Any] = {"RegionName": region}
        if is_fixed:
            change["ProvisionedThroughputOverride"] = {"ReadCapacityUnits": units}
        if key := _encryption(replica).get("KMSMasterKeyId", ""):
            change["KMSMasterKeyId"] = key
        has_other_key = bool(key) and not state.live.replica_keys.get(region, "").endswith(key)
        has_other_units = is_fixed and units != state.live.read_overrides.get(region)
        if not is_replica(state.live, region):
            is_added = state.resource.touches(lambda each: region in each.get("Replicas", ()))  # noqa: B023 - called at once
            if is_added and not changes_stream(state):  # a table with replicas cannot change its stream
                if MODE in state.wanted:
                    together.append({"Create": change})
                else:
                    yield state.request(ReplicaUpdates=[{"Create": change}])
        elif state.touches(MODE) and (MODE in state.wanted) != (state.live.journal is not None):
            raise PropertyError(f"The replica in {region} exists with another {MODE}. Remove it first.", MODE)
        elif (has_other_units or has_other_key) and state.touches("Replicas"):
            yield state.request(ReplicaUpdates=[{"Update": change}])
    if together:
        witnesses = _witness_updates("Create", state.wanted.get(WITNESSES, ()))
        yield state.request(MultiRegionConsistency="STRONG", ReplicaUpdates=together, **witnesses)


def _witness_updates(action: str, regions: Iterable[str]) -> dict[str, Any]:
    updates = [{action: {"RegionName": region}} for region in regions if region]
    return {"GlobalTableWitnessUpdates": updates} if updates else {}


def old_replicas(state: TableState) -> Requests:
    """Delete the replicas that the definition has dropped, if the table is eventually consistent."""
    if state.live.journal is None:
        yield from (state.request(ReplicaUpdates=[update]) for update in _removals(state))


def old_strong_replicas(state: TableState) -> Requests:
    """Delete the dropped replicas and the witness of a strongly consistent table, in one request.

    No rollback can undo it, once the table has items.
    """
    journal = state.live.journal
    if journal is None or journal.state in ENDING:
        return
    if updates := _removals(state):
        yield state.request(ReplicaUpdates=updates, **_witness_updates("Delete", [journal.witness]))


def _removals(state: TableState) -> list[dict[str, Any]]:
    return [{"Delete": {"RegionName": region}} for region in removed_regions(state)]


def removed_regions(state: TableState) -> list[str]:
    """Return the regions of the table's replicas that only earlier definitions have."""
    return [each for each in state.dropped(lambda each: each.get("Replicas", {})) if is_replica(state.live, each)]


def auto_scaling(state: TableState) -> Requests:
    """Register a GlobalTable's scalable targets, and remove those that it has dropped or a new replica inherited."""
    if not state.touches("Scaling", "Replicas"):
        return
    wanted = state.wanted.get("Scaling", {})
    inherited = [f"Read/{name}/{region}" for region in state.wanted.get("Replicas", ()) for name, _ in state.owners()]
    dropped = state.dropped(lambda each: each.get("Scaling", {}))
    for key in dict.fromkeys((*dropped, *inherited, *wanted)):
        dimension = scaled_dimension(key)
        if key not in wanted and find_target(state.live, dimension) is None:
            continue
        if dimension.region in ("", state.region):
            yield from _scale_here(state, dimension, wanted.get(key))
        elif is_replica(state.live, dimension.region):
            yield _scale_there(state, dimension, wanted.get(key))


def scaled_dimension(key: str) -> ScalingDimension:
    """Return the dimension that a key of a definition's "Scaling" stands for."""
    way, index, region = key.split("/")
    return ScalingDimension("Read", index, region) if way == "Read" else ScalingDimension("Write", index)


def _scale_here(state: TableState, dimension: ScalingDimension, settings: dict[str, Any] | None) -> Requests:
    """Set up auto scaling for a dimension in the stack's region, or remove it if `settings` is None."""
    resource = names.resource_id(state.live.name, dimension)
    metric = names.metric_name(dimension)
    target = {
        "ServiceNamespace": names.NAMESPACE,
        "ResourceId": resource,
        "ScalableDimension": names.dimension_name(dimension),
    }
    if settings is None:
        yield f"{names.PREFIX}DeregisterScalableTarget", target
        return
    bounds = {member: settings[member] for member in ("MinCapacity", "MaxCapacity")}
    yield f"{names.PREFIX}RegisterScalableTarget", target | bounds
    known = find_target(state.live, dimension)
    default_name = f"{metric}:{resource}"[:_POLICY_NAME_LENGTH_MAX]
    policy = {
        "PolicyName": known.policy.name if known and known.policy else default_name,
        "PolicyType": "TargetTrackingScaling",
        _TRACKING: settings[_TRACKING] | {"PredefinedMetricSpecification": {"PredefinedMetricType": metric}},
    }
    yield f"{names.PREFIX}PutScalingPolicy", target | policy


def _scale_there(state: TableState, dimension: ScalingDimension, settings: dict[str, Any] | None) -> ApiCall:
    """Return the request that sets up auto scaling of reads in another region, or removes it for None."""
    update: dict[str, Any] = {"AutoScalingDisabled": True}
    if settings is not None:
        update = {"MinimumUnits": settings["MinCapacity"], "MaximumUnits": settings["MaxCapacity"]}
        update["ScalingPolicyUpdate"] = {_TRACKING: settings[_TRACKING]}
    replica: dict[str, Any] = {"ReplicaProvisionedReadCapacityAutoScalingUpdate": update}
    if dimension.index:
        of_index = {"IndexName": dimension.index, "ProvisionedReadCapacityAutoScalingUpdate": update}
        replica = {"ReplicaGlobalSecondaryIndexUpdates": [of_index]}
    return state.request("UpdateTableReplicaAutoScaling", ReplicaUpdates=[{"RegionName": dimension.region, **replica}])


def settled_replicas(state: TableState) -> Requests:
    """Wait until other regions have created or deleted their replicas, by raising an error that causes a retry."""
    wanted = state.wanted.get("Replicas", {})
    if state.touches("Replicas"):
        dropped = state.dropped(lambda each: each.get("Replicas", {}))
        for region in (*wanted, *dropped):
            check_replica(state.live, region, is_wanted=region in wanted)
    if state.touches(WITNESSES) and state.live.journal is None and witnesses_of(state.live):
        raise resource_in_use("The witness is still being deleted.")
    yield from ()  # a step is a generator, even if it sends nothing


def check_replica(table: Table, region: str, *, is_wanted: bool) -> None:
    """Check that a replica's creation, or its deletion if not `is_wanted`, is complete.

    Raises `ResourceInUseException` while it is in progress, and PropertyError if the creation has failed.
    """
    if (entry := replica_of(table, region)) is None:
        return
    if is_wanted and entry.state == "CREATION_FAILED":
        failure = table.ended_journal.failure if table.ended_journal else ""
        raise PropertyError(failure or f"A table named {table.name} already exists in {region}.")
    status = status_in(table, entry) if is_replica(table, region) else entry.state
    if status == ("CREATING" if is_wanted else "DELETING"):
        raise resource_in_use(f"The replica in {region} is still being {'made' if is_wanted else 'deleted'}.")
