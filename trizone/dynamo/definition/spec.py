"""`TableSpec`, the typed form of a table's description or CreateTable request that all tools share."""

from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

from trizone.dynamo.definition import members
from trizone.dynamo.table import Index, KeySchema, ScalarType, StreamView, Table, Throughput, VectorSpace

ON_DEMAND_READ_UNITS: Final = 12_000
ON_DEMAND_WRITE_UNITS: Final = 4_000
"""The initial capacity of an on-demand table or index, which is also its warm throughput."""
_INDEXES: Final = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes", "VectorIndexes")
_COPIED: Final = (
    *("TableName", "KeySchema", "AttributeDefinitions", *_INDEXES, "ProvisionedThroughput", "OnDemandThroughput"),
    *("StreamSpecification", "TableClass", "Tags"),
)
"""The members that a new table takes from a description or schema file."""


@dataclass(frozen=True)
class TableSpec:
    """What a client chooses about a table. A field that `Table` has too means the same there.

    `TableSpec(KeySchema(("id",)), {"id": "S"})` is the smallest: an unnamed on-demand table with a partition key.
    """

    keys: KeySchema
    attribute_types: dict[str, ScalarType]
    name: str = ""
    billing: Literal["PROVISIONED", "PAY_PER_REQUEST"] = "PAY_PER_REQUEST"
    throughput: Throughput = field(default_factory=Throughput)
    # The maximum units a second on demand; -1 means no maximum.
    on_demand_read: int = -1
    on_demand_write: int = -1
    local_indexes: tuple[Index, ...] = ()
    global_indexes: tuple[Index, ...] = ()
    vector_indexes: tuple[Index, ...] = ()
    stream_view: StreamView | None = None
    table_class: Literal["", "STANDARD", "STANDARD_INFREQUENT_ACCESS"] = ""
    tags: dict[str, str] = field(default_factory=dict)
    deletion_protection: bool = False
    # CreateTable cannot set the fields below, so `request` leaves them out.
    ttl_attribute: str = ""
    specified_ttl: str = ""
    """The attribute of a CloudFormation-style TimeToLiveSpecification in a file that has no `ttl_attribute`."""
    recovery: bool = False
    replicas: tuple[str, ...] = ()
    """The regions of a global table, the local one first."""
    is_strong: bool = False
    witnesses: tuple[str, ...] = ()
    defect: str = ""
    """Why no table may be created from the JSON that this came from. Items can still be loaded into an existing one."""
    omitted: tuple[str, ...] = field(default=(), compare=False)
    """The settings in the JSON that this came from which `request` lacks, in words for the user."""

    @classmethod
    def from_request(cls, request: dict[str, Any]) -> TableSpec:
        """Convert a well-formed CreateTable request. Use `from_json` for one that a person or a server wrote."""
        local, global_, vector = (tuple(map(members.index_of, request.get(member, ()))) for member in _INDEXES)
        stream = request.get("StreamSpecification", {})
        return cls(
            keys=members.keys_of(request),
            attribute_types={each["AttributeName"]: each["AttributeType"] for each in request["AttributeDefinitions"]},
            name=request.get("TableName", ""),
            billing=request.get("BillingMode", "PROVISIONED"),
            local_indexes=local,
            global_indexes=global_,
            vector_indexes=vector,
            stream_view=stream.get("StreamViewType") if stream.get("StreamEnabled") else None,
            table_class=request.get("TableClass", ""),
            tags={tag["Key"]: tag["Value"] for tag in request.get("Tags", ())},
            deletion_protection=request.get("DeletionProtectionEnabled", False),
            **members.capacity_of(request),
        )

    @classmethod
    def from_json(cls, content: dict[str, Any], validate: Callable[[dict[str, Any]], None]) -> TableSpec:
        """Convert a table's description from any server, or a CreateTable request, which may be edited by hand.

        The responses of ListTagsOfResource and DescribeTimeToLive may be merged into `content`. Warm throughput,
        deletion protection, encryption, the policy and replicas are only named in `omitted`: they would cost money or
        partitions, refer to the original's account, or keep a scratch copy from being deleted.

        `validate` checks the types and bounds in a CreateTable request: pass `shapes()["CreateTable"].validate`. Its
        ApiError passes through. Raises ValueError for other mistakes in a table's definition, and LookupError,
        TypeError or AttributeError if `content` is something else altogether.
        """
        # Unwrap the response of DescribeTable or CreateTable, and keep what was merged in beside it.
        given = content | content.get("Table", content.get("TableDescription", {}))
        request = _creation_request(given)
        validate({"TableName": "any", **request})
        spec = cls.from_request(request)
        _check_keys(spec)
        spec = replace(spec, defect=_defect_in(request, spec), omitted=tuple(_omitted_from(given, spec)))
        match given:
            case {"TimeToLiveDescription": {"TimeToLiveStatus": "ENABLED" | "ENABLING"} as ttl}:
                return replace(spec, ttl_attribute=ttl["AttributeName"])
            case {"TimeToLiveSpecification": {"AttributeName": str(name), "Enabled": True | "true"}}:
                return replace(spec, specified_ttl=name)
        return spec

    @property
    def request(self) -> dict[str, Any]:
        """The CreateTable request, without members that have nothing to say."""
        optional = {
            "StreamSpecification": self.stream_view and {"StreamEnabled": True, "StreamViewType": self.stream_view},
            "TableClass": self.table_class,
            "Tags": [{"Key": key, "Value": value} for key, value in self.tags.items()],
            **members.capacity_members(self.throughput, self.on_demand_read, self.on_demand_write),
            "LocalSecondaryIndexes": list(map(members.index_request, self.local_indexes)),
            "GlobalSecondaryIndexes": list(map(members.index_request, self.global_indexes)),
            "VectorIndexes": list(map(members.index_request, self.vector_indexes)),
            "DeletionProtectionEnabled": self.deletion_protection,
        }
        return {
            "TableName": self.name,
            "BillingMode": self.billing,
            "KeySchema": members.key_schema(self.keys),
            "AttributeDefinitions": members.attribute_definitions(self.attribute_types),
            **{member: value for member, value in optional.items() if value},
        }

    @property
    def table(self) -> Table:
        """A `Table` with only the key, the attribute types and the indexes, which is enough to validate items."""
        table = Table(0, "", 0, self.attribute_types, self.keys, 0.0, local_indexes=self.local_indexes)
        return table.with_derived(self.global_indexes + self.vector_indexes)

    @property
    def indexes(self) -> dict[str, Index]:
        """The indexes of all kinds, by name."""
        return {index.name: index for index in self.local_indexes + self.global_indexes + self.vector_indexes}

    def key(self, index: str = "", role: Literal["", "HASH", "RANGE"] = "") -> dict[str, ScalarType]:
        """Return the types of the key attributes of the table or an index: of all, or of those in one role."""
        keys = self.indexes[index].keys if index else self.keys
        names = {"": keys.attributes, "HASH": keys.hash, "RANGE": keys.range}[role]
        return {name: self.attribute_types[name] for name in names}

    @property
    def vector_spaces(self) -> dict[str, VectorSpace]:
        """What each vector index searches, by the index's name."""
        return {index.name: index.vector for index in self.vector_indexes if index.vector}

    def search_schema(self, index: str, role: Literal["", "HASH", "INLINE_FILTER"] = "") -> dict[str, ScalarType]:
        """Return the types of the attributes in a vector index's search schema: of all, or of those in one role."""
        hashed = self.key(index)
        roles = {name: "HASH" if name in hashed else "INLINE_FILTER" for name in self.vector_spaces[index].schema}
        return {name: self.attribute_types[name] for name in roles if role in ("", roles[name])}

    def without_unused_types(self) -> TableSpec:
        """Return the table with only the attribute types that its key and indexes need, as CreateTable demands."""
        used = members.used_attributes(self.table)
        return replace(
            self, attribute_types={name: kind for name, kind in self.attribute_types.items() if name in used}
        )


def _creation_request(given: dict[str, Any]) -> dict[str, Any]:
    """Return the members of a description or request that CreateTable accepts for a copy of the table."""
    # A description nests BillingMode and TableClass in summaries. Lift them to where a request has them.
    given = given | given.get("BillingModeSummary", {}) | given.get("TableClassSummary", {})
    request = {member: deepcopy(given[member]) for member in _COPIED if given.get(member)}
    units = given.get("ProvisionedThroughput", {}).get("ReadCapacityUnits")
    request["BillingMode"] = given.get("BillingMode", "PROVISIONED" if units else "PAY_PER_REQUEST")
    for owner in (request, *request.get("GlobalSecondaryIndexes", ())):
        owner.pop("WarmThroughput", None)
        ceilings = {name: value for name, value in owner.pop("OnDemandThroughput", {}).items() if value > 0}
        if request["BillingMode"] == "PAY_PER_REQUEST":
            owner.pop("ProvisionedThroughput", None)
            owner["OnDemandThroughput"] = ceilings
        for name in ("ReadCapacityUnits", "WriteCapacityUnits"):  # DynamoDB's message would not name the member
            if isinstance(owner.get("ProvisionedThroughput", {}).get(name), str):
                raise ValueError(f"{name} must be a number, without quotes")
    # AWS adds tags such as aws:cloudformation:stack-id, which no client may set.
    if tags := [tag for tag in request.pop("Tags", ()) if not tag["Key"].startswith("aws:")]:
        request["Tags"] = tags
    return request


def _omitted_from(given: dict[str, Any], spec: TableSpec) -> Iterator[str]:
    """Yield the settings of a description or request that `spec` lacks, unless they are a new table's defaults."""
    if _has_raised_warmth(given, spec.throughput):
        yield "warm throughput"
    for element, index in zip(given.get("GlobalSecondaryIndexes") or (), spec.global_indexes, strict=True):
        if _has_raised_warmth(element, index.throughput):
            yield f"the warm throughput of the index {index.name}"
    if given.get("DeletionProtectionEnabled") in (True, "true"):
        yield "deletion protection"
    match given:
        case {"SSEDescription": {"Status": "ENABLED" | "UPDATING"}} | {"SSESpecification": {"Enabled": True}}:
            yield "the KMS key"
    if given.get("ResourcePolicy"):
        yield "the resource policy"
    if given.get("Replicas"):
        yield "replicas"


def _has_raised_warmth(owner: dict[str, Any], units: Throughput) -> bool:
    """Return whether a table or index has more warm throughput than a new one with these provisioned units."""
    warm = owner.get("WarmThroughput")
    initial = {
        "ReadUnitsPerSecond": units.read or ON_DEMAND_READ_UNITS,
        "WriteUnitsPerSecond": units.write or ON_DEMAND_WRITE_UNITS,
    }
    return isinstance(warm, dict) and any(
        not isinstance(wanted := warm.get(member) or 0, int) or wanted > floor for member, floor in initial.items()
    )


def _check_keys(spec: TableSpec) -> None:
    """Raise ValueError for a key that items cannot be checked against."""
    if len(spec.keys.hash) != 1:
        raise ValueError("KeySchema must have exactly one key of the type HASH")
    if undefined := members.used_attributes(spec.table) - spec.attribute_types.keys():
        raise ValueError(f"AttributeDefinitions lacks the key {min(undefined)!r}")


def _defect_in(request: dict[str, Any], spec: TableSpec) -> str:
    """Return a mistake in the request that CreateTable would refuse, but that `spec.request` no longer has; or ""."""
    for member, by_name in (("AttributeDefinitions", spec.attribute_types), ("Tags", spec.tags)):
        if len(by_name) < len(request.get(member, ())):
            return f"{member} has two entries with the same name"
    has_stream = request.get("StreamSpecification", {}).get("StreamEnabled")
    return "StreamSpecification lacks a StreamViewType" if has_stream and not spec.stream_view else ""
