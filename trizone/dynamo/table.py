"""Immutable descriptions of tables and their indexes, as stored in the catalog.

The *catalog* is the cluster's metadata, owned by *auto-admin*, the control plane. Start reading at `Table`; the classes
before it are the types of its fields.
"""

from collections.abc import Collection, Iterable
from datetime import UTC, datetime
from typing import Literal

import msgspec

type ScalarType = Literal["S", "N", "B"]


class Base(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base of the catalog's descriptions: immutable, with defaults left out of the stored JSON."""


class KeySchema(Base, frozen=True):
    """Key attributes in order. Tables and local indexes have one hash and at most one range attribute; global secondary
    indexes up to four of each."""

    hash: tuple[str, ...]
    range: tuple[str, ...] = ()

    @property
    def attributes(self) -> tuple[str, ...]:
        """All key attribute names, hash first."""
        return self.hash + self.range


class Throughput(Base, frozen=True):
    """Provisioned units per second; 0 and 0 for on-demand tables."""

    read: int = 0
    write: int = 0
    last_increase: float = 0.0  # seconds since the epoch; 0: never
    last_decrease: float = 0.0
    decreases_today: int = 0


type Distance = Literal["COSINE", "EUCLIDEAN", "DOT_PRODUCT"]


class VectorSpace(Base, frozen=True):
    """What a vector index searches. `schema` has the attributes of its search schema in order, `HASH` included."""

    attribute: str
    dimensions: int
    distance: Distance
    schema: tuple[str, ...] = ()


class Index(Base, frozen=True):
    """A local, global or vector index. The last two are *derived*: a table of their own, with the id `table`, keeps
    their rows, and they have a `status` and `backfilling`.

    A vector index has a `vector`, no throughput, and as `keys` only its `HASH` attribute, if there is one.
    """

    name: str
    keys: KeySchema
    projection: Literal["ALL", "KEYS_ONLY", "INCLUDE"]
    non_key_attributes: tuple[str, ...] = ()
    throughput: Throughput = Throughput()
    on_demand_read: int = -1  # OnDemandThroughput ceilings; -1: none
    on_demand_write: int = -1
    warm_read: int = 0  # WarmThroughput; 0: the default of the billing mode
    warm_write: int = 0
    table: int = 0
    status: Literal["CREATING", "ACTIVE", "UPDATING", "DELETING"] = "ACTIVE"
    backfilling: bool = False
    vector: VectorSpace | None = None

    @property
    def defined_attributes(self) -> tuple[str, ...]:
        """The attributes that need a type in AttributeDefinitions."""
        return self.keys.attributes if self.vector is None else self.vector.schema

    @property
    def layout(self) -> tuple[object, ...]:
        """The fields that determine the index's rows, and so never change."""
        return self.keys, self.projection, frozenset(self.non_key_attributes), self.vector


type StreamView = Literal["KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES"]
DISABLED_STREAM_SECONDS = 86_400
"""How long a stream can be read after it was disabled."""


class TableStream(Base, frozen=True):
    """A table's stream. Its records can be read for a while after it was disabled."""

    label: str
    """The time of enabling, formatted as in ARNs. Unique within a table."""
    view: StreamView
    enabled: float
    disabled: float = 0.0
    """Both in seconds since the epoch; 0: it is enabled."""
    dated_shards: bool = False
    """The ids of its first shards hold `enabled_ms`. Older streams keep ids without a time."""
    exact_ends: bool = False
    """Its closed shards end at their last record. Older streams keep the higher numbers that readers have seen."""

    @property
    def enabled_ms(self) -> int:
        """When its first shards opened, in milliseconds since the epoch."""
        return int(self.enabled * 1000)


def label_at(time: float) -> str:
    """The label of a stream that is enabled at this time, in seconds since the epoch."""
    return datetime.fromtimestamp(time, UTC).isoformat(timespec="milliseconds").removesuffix("+00:00")


type Precision = Literal["", "MILLISECOND", "MICROSECOND"]
KINESIS_LABEL = "kinesis-"
"""Begins the label of a Kinesis destination's stream."""
UNDELIVERED_DISCARDED = "Changes that had not been delivered were discarded"


class KinesisDestination(Base, frozen=True):
    """A table's Kinesis destination. Nodes keep its changes in a `stream` that no client sees.

    The stream is disabled with the destination, and stays until its records are delivered or have expired.
    """

    stream_arn: str
    status: Literal["ACTIVE", "DISABLED", "ENABLE_FAILED"]
    precision: Precision = ""
    description: str = ""
    stream: TableStream | None = None

    def ended(self, now: float) -> KinesisDestination:
        """Return it as disabled. Its stream takes no later change."""
        stream = self.stream and msgspec.structs.replace(self.stream, disabled=self.stream.disabled or now)
        return msgspec.structs.replace(self, status="DISABLED", stream=stream)


class Attachments(Base, frozen=True):
    """The tags and the resource policy of a table or stream."""

    tags: dict[str, str] = {}
    resource_policy: str = ""
    policy_revision: int = 0


class Insights(Base, frozen=True):
    """The Contributor Insights setting of a table or global index."""

    enabled: bool
    mode: str
    changed: float  # seconds since the epoch


class LinkRecord(Base, frozen=True):
    """This region's view of its link to another region of a global table. `dynamo.link_states` has the rules."""

    state: Literal["INTACT", "BROKEN", "REFILLING", "HELD", "DISSOLVED"] = "INTACT"
    generation: int = 0
    since_ms: int = 0
    """Since when the other region may lack changes, in milliseconds since the epoch; 0 while the link is intact."""
    went_back: tuple[str, ...] = ()
    """Those of the two regions that have lost part of their history since the link was last intact."""
    trusted: tuple[str, ...] = ()
    undecided: tuple[tuple[str, int], ...] = ()
    """Each region that has items which hold the link, or held it before its present refill, with their number."""
    lacks_tombstones: bool = False
    """Whether this region deletes tombstones without waiting for the other, or has done so since then."""
    rests_until_ms: int = 0
    """A broken link is not refilled before this time, so that its tombstones can go first."""
    intact_number: int = 0
    """The other region's origin number when the link was last intact; 0 if it still has that number."""
    owed_comparisons: int = 0
    """How many other links were refilled since this one was compared."""
    owed_for: tuple[str, ...] = ()
    """The regions whose rollbacks have caused those refills."""
    is_loss_accepted: bool = False
    """Whether an operator lets this region, which went back, build on its stale items until the link is intact."""


class RegionReplica(Base, frozen=True):
    """A region's membership in a global table, as seen by one region. `dynamo.regions` has the rules.

    `number` identifies the region in local item headers and names its change reader; a region that rejoins gets a new
    one. `since` is the time of the addition or removal in milliseconds since the epoch, and the later one wins. `by` is
    the region that received the request. A region that has `rejoined` keeps the items of its earlier membership.
    """

    region: str
    number: int
    since: int
    state: Literal["CREATING", "FILLING", "ACTIVE", "DELETING", "REMOVED", "CUT_OFF", "CREATION_FAILED"] = "CREATING"
    by: str = ""
    rejoined: bool = False
    link: LinkRecord = LinkRecord()


class Journal(Base, frozen=True):
    """The log through which a global table with strong consistency is written. `dynamo.journals` has the states.

    `id` is random. `regions` begins with the founder and includes the `witness`, if there is one. `voters` has a random
    id for each region's copy of the log, so that a region that has lost its copy never votes again.
    """

    id: int
    regions: tuple[str, ...]
    witness: str = ""
    state: Literal["CREATING", "STARTING", "ACTIVE", "ENDING", "FORCED"] = "CREATING"
    voters: tuple[int, ...] = ()
    failure: str = ""
    """In an ended journal: why it could not be created."""


class ReplicaSettings(Base, frozen=True):
    """The members of a table that each region sets for itself. `since` is that of the region's membership."""

    since: int
    deletion_protection: bool = False
    recovery_days: int = 0
    table_class: str = ""
    table_class_changed: float = 0.0
    table_class_changed_before: float = 0.0
    attachments: Attachments = Attachments()
    stream_label: str = ""
    stream_attachments: Attachments = Attachments()
    insights: dict[str, Insights] = {}
    """By index name; "" is the table."""


class ReplicaRequest(Base, frozen=True):
    """Asks another region for its settings, and to change them to `wanted` if they are as `expected`."""

    stamp: int  # orders the requests; milliseconds since the epoch, unless the clock has stepped back
    deadline: float = 0.0  # when its caller gives up, in seconds since the epoch
    expected: ReplicaSettings | None = None
    wanted: ReplicaSettings | None = None


class ReplicaAnswer(Base, frozen=True):
    """Another region's settings after it had seen the request with this `stamp`."""

    stamp: int
    settings: ReplicaSettings


class ScalingDimension(Base, frozen=True):
    """The read or write units of a table, or of its global `index`."""

    direction: Literal["Read", "Write"]
    index: str = ""
    region: str = ""
    """Set for reads only: all regions of a global table share the settings for writes."""


class ScalingPolicy(Base, frozen=True):
    """A target tracking policy. `utilization` is in percent and cooldowns are in seconds. None: not given."""

    name: str
    utilization: float
    created: float
    scale_out_cooldown: int | None = None
    scale_in_cooldown: int | None = None
    disable_scale_in: bool | None = None


class ScheduledAction(Base, frozen=True):
    """Sets a target's bounds on a schedule. Times are seconds since the epoch. None: not given."""

    name: str
    schedule: str
    created: float
    timezone: str = ""
    start: float | None = None
    end: float | None = None
    minimum: int | None = None
    maximum: int | None = None
    due: float = 0.0
    """The next run; 0: never. It advances in the same catalog change as the bounds, so no run is repeated."""
    ran: float = 0.0
    """When auto-admin last advanced `due`, by its own clock."""


class ScalableTarget(Base, frozen=True):
    """The bounds within which auto scaling keeps one dimension. Times are seconds since the epoch."""

    dimension: ScalingDimension
    minimum: int
    maximum: int
    created: float
    bounds_changed: float
    policy: ScalingPolicy | None = None
    scale_in_suspended: bool = False
    scale_out_suspended: bool = False
    schedule_suspended: bool = False
    tags: dict[str, str] = {}
    actions: tuple[ScheduledAction, ...] = ()


class DataKey(Base, frozen=True):
    """A key that encrypts a table's data, as the key service wrapped it. Numbers start at 1 and are never reused."""

    number: int
    wrapped: bytes


class TableKeys(Base, frozen=True):
    """The data keys of a table and its indexes in one region. The last one encrypts."""

    id: str
    """Random. Names this set of data keys in key rings, also after a new wrapping."""
    master: str
    """The ARN of the key that wraps them."""
    context: dict[str, str]
    data_keys: tuple[DataKey, ...]
    chosen: str = ""
    """The table's `sse_key` for which `master` was chosen."""
    service: str = ""
    """The name of the setting that configured the key service."""


class KeyRefusal(Base, frozen=True):
    """The key service refuses a table's key. Clients get `message`."""

    since: float  # seconds since the epoch
    message: str


class Table(Base, frozen=True):
    """A table as the catalog keeps it. Each field here and in `Index` needs a rule in `definition.field_rules`.

    `id` is independent of the name and never reused. `schema_version` increases with every change that storage nodes
    must see. `status` is ACTIVE except during creation and deletion.

    A derived index stores its rows in a nameless table: `index_of` is the base table's id, `keys` and `vector` are the
    index's, and `base_keys` the base table's. Internal tables are nameless too, and `internal` gives their purpose.
    """

    id: int
    name: str
    schema_version: int
    attribute_types: dict[str, ScalarType]
    keys: KeySchema
    created: float  # seconds since the epoch
    status: Literal["CREATING", "ACTIVE", "UPDATING", "DELETING"] = "CREATING"
    table_id: str = ""  # the UUID that DescribeTable shows as TableId
    billing: Literal["PROVISIONED", "PAY_PER_REQUEST"] = "PROVISIONED"
    on_demand_since: float = 0.0  # LastUpdateToPayPerRequestDateTime; 0: never
    on_demand_switches: tuple[float, ...] = ()  # recent switches to on-demand, oldest first
    throughput: Throughput = Throughput()
    on_demand_read: int = -1
    on_demand_write: int = -1
    warm_read: int = 0
    warm_write: int = 0
    local_indexes: tuple[Index, ...] = ()
    global_indexes: tuple[Index, ...] = ()
    vector_indexes: tuple[Index, ...] = ()
    streams: tuple[TableStream, ...] = ()
    """Oldest first; only the last one may be enabled."""
    destinations: tuple[KinesisDestination, ...] = ()
    """Oldest first; only the last one may be active."""
    ttl_attribute: str = ""
    """The attribute that says when an item expires; empty: none does."""
    ttl_changed: float = 0.0  # seconds since the epoch; 0: never
    deletion_protection: bool = False
    table_class: Literal["", "STANDARD", "STANDARD_INFREQUENT_ACCESS"] = ""
    table_class_changed: float = 0.0
    table_class_changed_before: float = 0.0  # the change before the last; 0: none
    sse_key: str = ""  # KMS key ARN; empty: the default encryption
    encryption: TableKeys | None = None
    """Set if the table is encrypted. Only auto-admin changes this and `key_refusal`, and neither leaves the region."""
    key_refusal: KeyRefusal | None = None
    tags: dict[str, str] = {}
    resource_policy: str = ""
    policy_revision: int = 0  # of the latest policy, even a deleted one; 0: derived from the policy's text
    stream_attachments: dict[str, Attachments] = {}
    """By stream label. They are not part of `streams`, whose changes raise the schema version."""
    recovery_days: int = 0  # RecoveryPeriodInDays; 0: point-in-time recovery is disabled
    archived: bool = False
    """Whether storage nodes keep its changes for the archive. Only the archiver changes this."""
    throttling: Literal["", "on", "off"] = ""  # empty: as the cluster's mode says
    insights: dict[int, Insights] = {}
    """By the id of the table itself or of a global index's table."""
    loading: str = ""
    """The kind of the job that is filling this new table. Clients see it as CREATING until the job clears this."""
    deleted_name: str = ""
    """Set in the nameless remains of a deleted table, which serve only its streams."""
    # The ledger records transactions, and "dax" has the cache's lists of attribute names.
    internal: Literal["", "ledger", "triggers", "stacks", "journals", "dax"] = ""
    index_of: int = 0
    index_name: str = ""
    base_keys: KeySchema | None = None
    vector: VectorSpace | None = None
    region: str = ""
    """The local region of a global table; empty for other tables."""
    origins: tuple[str, ...] = ()
    """Regions by the number that stands for them in item headers. Numbers are never used again."""
    replicas: tuple[RegionReplica, ...] = ()
    """Every region that is, or ever was, part of the global table, this one included."""
    journal: Journal | None = None
    """Set while the table has strong consistency across regions."""
    ended_journal: Journal | None = None
    """The last journal, until its witness has heard of its end, or while its `failure` is shown."""
    detached_from: int = 0
    """The id of the journal that an operator has made this table leave. Its other regions may still use it."""
    settings_changed: int = 0
    """When the settings shared by all regions last changed, in milliseconds since the epoch."""
    global_version: Literal["", "2017.11.29", "2019.11.21"] = ""
    scaling: tuple[ScalableTarget, ...] = ()
    read_overrides: dict[str, int] = {}
    """The ProvisionedThroughputOverride of each region that has one."""
    replica_keys: dict[str, str] = {}
    """The KMSMasterKeyId of each region that has its own, as an ARN."""
    replica_requests: dict[str, ReplicaRequest] = {}
    """This region's unanswered request to each other region."""
    replica_answers: dict[str, ReplicaAnswer] = {}
    answered_stamps: dict[str, int] = {}
    """The last request of each other region that this one has seen."""

    @property
    def derived_indexes(self) -> tuple[Index, ...]:
        """The indexes with tables of their own, which are placed, filled, split and restored alike."""
        return self.global_indexes + self.vector_indexes

    @property
    def indexes(self) -> tuple[Index, ...]:
        """The local, global and vector indexes. They share one set of names."""
        return self.local_indexes + self.global_indexes + self.vector_indexes

    def layout_of(self, index: Index) -> tuple[object, ...]:
        """An index's layout with the types of its attributes, which may differ once it is deleted and made again."""
        return index.layout, [self.attribute_types.get(name) for name in index.defined_attributes]

    def with_derived(self, indexes: Iterable[Index]) -> Table:
        """The table with these as its global and vector indexes."""
        both = tuple(indexes)
        return msgspec.structs.replace(
            self,
            global_indexes=tuple(index for index in both if index.vector is None),
            vector_indexes=tuple(index for index in both if index.vector is not None),
        )

    @property
    def stream(self) -> TableStream | None:
        """The stream that is enabled."""
        return self.streams[-1] if self.streams and not self.streams[-1].disabled else None

    @property
    def destination(self) -> KinesisDestination | None:
        """The Kinesis destination that is active."""
        return self.destinations[-1] if self.destinations and self.destinations[-1].status == "ACTIVE" else None

    @property
    def stored_streams(self) -> tuple[TableStream, ...]:
        """The streams that storage nodes keep: the table's own, and those of its Kinesis destinations."""
        return (*self.streams, *(each.stream for each in self.destinations if each.stream is not None))

    def without_streams(self, labels: Collection[str], note: str) -> Table:
        """Return the table without these disabled streams. A Kinesis destination that loses its own gets the `note`."""

        def is_gone(stream: TableStream | None) -> bool:
            return stream is not None and bool(stream.disabled) and stream.label in labels

        gone = [each.label for each in self.streams if is_gone(each)]
        return msgspec.structs.replace(
            self,
            streams=tuple(each for each in self.streams if each.label not in gone),
            stream_attachments={label: each for label, each in self.stream_attachments.items() if label not in gone},
            destinations=tuple(
                msgspec.structs.replace(each, stream=None, description=note) if is_gone(each.stream) else each
                for each in self.destinations
            ),
        )

    @property
    def open_streams(self) -> list[TableStream]:
        """The stored streams that get new changes."""
        return [stream for stream in self.stored_streams if not stream.disabled]

    @property
    def paging_attributes(self) -> tuple[str, ...]:
        """The attributes of a LastEvaluatedKey: the key's, and the base key's in the table of an index."""
        keys = self.keys.attributes
        return keys if self.base_keys is None else tuple(dict.fromkeys((*keys, *self.base_keys.attributes)))


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(Table)


def encode_table(table: Table) -> bytes:
    """The table as JSON, for catalog and wire."""
    return _encoder.encode(table)


def decode_table(data: bytes) -> Table:
    """The table that `encode_table` wrote. Unknown members (of a newer version) are ignored."""
    return _decoder.decode(data)
