"""Converts CloudFormation's Table and GlobalTable to one canonical *definition*, and checks changes as AWS does. Pure.

A definition has a Table's properties, but its indexes, attributes and tags are dictionaries by name. A GlobalTable
becomes the Table of the stack's region, with these further keys:

- "Replicas": the definition of each other region's table.
- "Scaling": auto scaling settings by "direction/index/region", such as "Read//us-east-1" or "Write/by-date/".
- `MODE`, and perhaps the regions of `WITNESSES`, only if the table is strongly consistent.

All checks raise PropertyError.

Sources: CloudFormation's user guide and resource schemas; texts as public reports quote them (aws-cdk#14920).
"""

from collections.abc import Mapping
from typing import Any, Final

from trizone.api.stacks.model import Definition, PropertyError
from trizone.api.stacks.properties import GLOBAL_TABLE_PROPERTIES, TABLE_PROPERTIES, conform
from trizone.formats.templates.kinds import GLOBAL_TABLE

INDEXES: Final = "GlobalSecondaryIndexes"
VECTORS: Final = "VectorIndexes"
MODE: Final = "MultiRegionConsistency"
WITNESSES: Final = "GlobalTableWitnesses"
ONE_INDEX: Final = "Cannot perform more than one GSI creation or deletion in a single update"
INDEX_IS_FIXED: Final = {
    INDEXES: "Cannot update GSI's properties other than Provisioned Throughput and Contributor Insights Specification. "
    "You can create a new GSI with a different name.",
    VECTORS: "A vector index cannot change. Add one with another name, and remove this one in another update.",
}
"""The error for changing an index, for each kind of index that can be added and removed in place."""
_INHERITED_BY_INDEXES: Final = ("ReadProvisionedThroughputSettings",)
_RECOVERY_DAYS_DEFAULT: Final = 35


def define_table(properties: object, stack_tags: Mapping[str, str]) -> Definition:
    """Validate the properties of an AWS::DynamoDB::Table, and return its definition."""
    return _canonical(conform(TABLE_PROPERTIES, properties), stack_tags)


def define_global_table(properties: object, stack_tags: Mapping[str, str], region: str) -> Definition:
    """Validate the properties of an AWS::DynamoDB::GlobalTable, and return its definition for a stack in `region`."""
    table = conform(GLOBAL_TABLE_PROPERTIES, properties)
    replicas = by_name(table.pop("Replicas"), "Region", "Replicas")
    if region not in replicas:
        raise PropertyError(f"The Replicas section must contain an entry for the current region, {region}.", "Replicas")
    strong = _strong_members(table.pop(MODE, "EVENTUAL"), table.pop(WITNESSES, []), list(replicas))
    if len(replicas) > 1 and not strong and "StreamSpecification" not in table:
        raise PropertyError("StreamSpecification is required for a table with more than one replica.", "Replicas")
    scaling: dict[str, Any] = {}
    views = {name: _canonical(_in_region(table, each, scaling), stack_tags) for name, each in replicas.items()}
    local = views.pop(region)
    return without_empty({**local, "Replicas": views, "Scaling": scaling, **strong})


def _strong_members(mode: str, witnesses: list[dict[str, str]], replicas: list[str]) -> Definition:
    """Validate and return `MODE` and `WITNESSES`. A table that is eventually consistent or in one region has none."""
    if mode not in ("EVENTUAL", "STRONG"):
        raise PropertyError(f"{MODE} must be EVENTUAL or STRONG.", MODE)
    if witnesses and mode != "STRONG":
        raise PropertyError(f"{WITNESSES} needs the {MODE} STRONG.", WITNESSES)
    witness_regions = [each["Region"] for each in witnesses]
    regions = replicas + witness_regions
    if mode != "STRONG" or len(regions) == 1:
        return {}
    if len(witnesses) > 1 or len(regions) != 3 or len(set(regions)) != 3:
        raise PropertyError(
            "A strongly consistent table needs three different regions: three replicas, or two and a witness.", MODE
        )
    return {MODE: mode, WITNESSES: witness_regions}


def by_name(entries: list[dict[str, Any]], key: str, *path: str) -> dict[str, Any]:
    """Return the entries by their member `key`. Raises PropertyError, located at `path`, for a duplicate."""
    found = {each[key]: each for each in entries}
    if len(found) < len(entries):
        raise PropertyError(f"Two entries of {path[-1]} have the same {key}.", *path)
    return found


def tags_by_key(tags: list[dict[str, str]]) -> dict[str, str]:
    """Convert a list of tags to a dictionary."""
    return {key: tag["Value"] for key, tag in by_name(tags, "Key", "Tags").items()}


def _in_region(table: dict[str, Any], replica: dict[str, Any], scaling: dict[str, Any]) -> dict[str, Any]:
    """Return the properties of a Table that equals this replica, and add its auto scaling settings to `scaling`."""
    own = dict(replica)
    region = own.pop("Region")
    overrides = by_name(own.pop(INDEXES, []), "IndexName", "Replicas", INDEXES)
    is_provisioned = table.get("BillingMode", "PROVISIONED") == "PROVISIONED"
    if unknown := set(overrides) - {each["IndexName"] for each in table.get(INDEXES, ())}:
        raise PropertyError(
            f"The replica in {region} names the index {min(unknown)}, which is not defined.", "Replicas"
        )
    extended_parts = {"ReplicaStreamSpecification": "StreamSpecification", "SSESpecification": "SSESpecification"}
    for member, part in extended_parts.items():
        if member in own:
            if part not in table:
                raise PropertyError(f"A replica's {member} needs the table's {part}.", "Replicas")
            own[part] = table[part] | own.pop(member)
    inherited = {name: own[name] for name in _INHERITED_BY_INDEXES if name in own}
    own[INDEXES] = [
        _with_capacity(inherited | each | overrides.get(each["IndexName"], {}), region, scaling, is_provisioned)
        for each in table.get(INDEXES, ())
    ]
    return _with_capacity(table | own, region, scaling, is_provisioned)


def _with_capacity(owner: dict[str, Any], region: str, scaling: dict[str, Any], is_provisioned: bool) -> dict[str, Any]:
    """Translate the capacity settings of `owner`, a GlobalTable or one of its indexes, to those of a Table.

    Auto scaling settings move to `scaling`. Those for reads belong to one region, and those for writes to all.
    """
    units: dict[str, int] = {}
    ceilings: dict[str, int] = {}
    for way, place in (("Read", region), ("Write", "")):
        ceilings |= owner.pop(f"{way}OnDemandThroughputSettings", {})
        member = f"{way}ProvisionedThroughputSettings"
        settings = owner.pop(member, {})
        # Errors point to where the template has the setting: for reads in a replica, for writes at the top.
        path = "Replicas" if place else member
        if bool(settings) != is_provisioned:
            rule = (
                "must be specified when BillingMode is PROVISIONED" if is_provisioned else "needs PROVISIONED billing"
            )
            raise PropertyError(f"{member} {rule}.", path)
        if scaled := settings.get(f"{way}CapacityAutoScalingSettings"):
            scaling[f"{way}/{owner.get('IndexName', '')}/{place}"] = scaled
            units[f"{way}CapacityUnits"] = scaled.get("SeedCapacity", scaled["MinCapacity"])
        elif settings:  # only reads can have fixed units
            units[f"{way}CapacityUnits"] = settings["ReadCapacityUnits"]
    return without_empty(owner | {"ProvisionedThroughput": units, "OnDemandThroughput": ceilings})


def _canonical(table: dict[str, Any], stack_tags: Mapping[str, str]) -> Definition:
    """Return the definition for a Table's properties, with the stack's tags added."""
    table = {"BillingMode": "PROVISIONED", **table}
    attributes = by_name(table["AttributeDefinitions"], "AttributeName", "AttributeDefinitions")
    table["AttributeDefinitions"] = {name: each["AttributeType"] for name, each in attributes.items()}
    table["Tags"] = {**stack_tags, **tags_by_key(table.get("Tags", []))}
    for kind in (INDEXES, VECTORS, "LocalSecondaryIndexes"):
        table[kind] = by_name(table.get(kind, []), "IndexName", kind)
    if table["BillingMode"] == "PAY_PER_REQUEST":
        for owner in (table, *table[INDEXES].values()):
            if not any(owner.get("ProvisionedThroughput", {}).values()):  # templates for both modes give zeros
                owner.pop("ProvisionedThroughput", None)
    ttl = table.get("TimeToLiveSpecification")
    if ttl and ttl["Enabled"] and not ttl.get("AttributeName"):
        raise PropertyError("AttributeName is required when time to live is enabled.", "TimeToLiveSpecification")
    return without_empty(table)


def without_empty(members: dict[str, Any]) -> dict[str, Any]:
    """Return the members that are neither an empty dictionary nor an empty list."""
    return {name: value for name, value in members.items() if value not in ({}, [])}


def needs_replacement(kind: str, old: Definition, new: Definition) -> bool:
    """Return whether the change needs a new table. Raises PropertyError if that would have the old one's name."""
    types = old["AttributeDefinitions"]
    fixed = ["TableName", "KeySchema"]
    if kind == GLOBAL_TABLE:
        fixed.append("LocalSecondaryIndexes")
    is_needed = any(old.get(name) != new.get(name) for name in fixed) or any(
        types.get(name, wanted) != wanted for name, wanted in new["AttributeDefinitions"].items()
    )
    if is_needed and "TableName" in new and new["TableName"] == old.get("TableName"):
        raise PropertyError(
            "CloudFormation cannot update a stack when a custom-named resource requires replacing. "
            f"Rename {new['TableName']} and update the stack again.",
            "TableName",
        )
    return is_needed


def check_update(old: Definition, new: Definition) -> None:
    """Check that AWS allows this change of a table without replacing it."""
    if old.get("LocalSecondaryIndexes") != new.get("LocalSecondaryIndexes"):
        raise PropertyError("Local secondary indexes cannot change after a table's creation.", "LocalSecondaryIndexes")
    _check_indexes(old, new)
    if MODE in old or MODE in new:
        _check_strong_update(old, new)
    elif len(old.get("Replicas", {}).keys() ^ new.get("Replicas", {}).keys()) > 1:
        raise PropertyError("Only one replica can be added or removed in a single update.", "Replicas")
    elif "Replicas" in old and stream_view(old) != stream_view(new):
        raise PropertyError("StreamSpecification can change only while a table has one replica.", "StreamSpecification")
    if ttl_attribute(old) and ttl_attribute(new) not in ("", ttl_attribute(old)):
        raise PropertyError(
            "Cannot change the attribute of time to live. Disable it first, and enable it in a later update.",
            "TimeToLiveSpecification",
        )


def _check_indexes(old: Definition, new: Definition) -> None:
    """Check that no index changes its layout, and that at most one global or vector index is added or removed."""
    changes = 0
    for kind, refusal in INDEX_IS_FIXED.items():
        before, after = old.get(kind, {}), new.get(kind, {})
        if any(_layout(before[name]) != _layout(after[name]) for name in before.keys() & after.keys()):
            raise PropertyError(refusal, kind)
        changes += len(before.keys() ^ after.keys())
        if changes > 1:
            mixed = "Only one global or vector index can be added or removed in a single update."
            raise PropertyError(ONE_INDEX if kind == INDEXES else mixed, kind)
    if new.get(VECTORS) and old["BillingMode"] == "PROVISIONED":  # a rollback could not switch back
        raise PropertyError("Switch to PAY_PER_REQUEST first, and add the vector index in a later update.", VECTORS)


def _check_strong_update(old: Definition, new: Definition) -> None:
    """Check that a strongly consistent table gains or loses all other regions at once. That never replaces it."""

    def membership(definition: Definition) -> object:
        return set(definition.get("Replicas", ())), definition.get(MODE), definition.get(WITNESSES)

    if "Replicas" in old and "Replicas" in new and membership(old) != membership(new):
        raise PropertyError(
            "The consistency mode, replicas and witness of a strongly consistent table are fixed. Remove all other "
            "regions in one update, and add the new ones in a later update.",
            MODE if old.get(MODE) != new.get(MODE) else "Replicas",
        )


def stream_view(definition: Definition) -> str:
    """Return the StreamViewType, or "" without a stream."""
    return str(definition.get("StreamSpecification", {}).get("StreamViewType", ""))


def recovery_days(definition: Definition) -> int:
    """Return the period of point-in-time recovery, or 0 if it is off."""
    given = definition.get("PointInTimeRecoverySpecification", {})
    if not given.get("PointInTimeRecoveryEnabled"):
        return 0
    return int(given.get("RecoveryPeriodInDays", _RECOVERY_DAYS_DEFAULT))


def ttl_attribute(definition: Definition) -> str:
    """Return the name of the time-to-live attribute, or "" unless time to live is enabled."""
    wanted = definition.get("TimeToLiveSpecification", {})
    return str(wanted["AttributeName"]) if wanted.get("Enabled") else ""


def _layout(index: dict[str, Any]) -> object:
    """Return what no update can change in an index, ignoring the order of its projection and its search schema."""
    projection = index["Projection"]
    return (
        [index.get(member) for member in ("KeySchema", "VectorAttribute", "Dimensions", "DistanceFunction")],
        sorted((each["AttributeName"], each["SearchSchemaElementType"]) for each in index.get("SearchSchema", ())),
        projection.get("ProjectionType"),
        sorted(projection.get("NonKeyAttributes", ())),
    )
