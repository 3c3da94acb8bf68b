from trizone.cluster.wire import members_pb2 as _members_pb2
from trizone.cluster.wire import replication_pb2 as _replication_pb2
from trizone.cluster.wire import storage_pb2 as _storage_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class TableState(_message.Message):
    __slots__ = ("name", "definition")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    name: str
    definition: bytes
    def __init__(self, name: _Optional[str] = ..., definition: _Optional[bytes] = ...) -> None: ...

class ExchangeRequest(_message.Message):
    __slots__ = ("region", "to_region", "tables", "hash", "left_out", "known_hash")
    REGION_FIELD_NUMBER: _ClassVar[int]
    TO_REGION_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    KNOWN_HASH_FIELD_NUMBER: _ClassVar[int]
    region: str
    to_region: str
    tables: _containers.RepeatedCompositeFieldContainer[TableState]
    hash: bytes
    left_out: bool
    known_hash: bytes
    def __init__(self, region: _Optional[str] = ..., to_region: _Optional[str] = ..., tables: _Optional[_Iterable[_Union[TableState, _Mapping]]] = ..., hash: _Optional[bytes] = ..., left_out: _Optional[bool] = ..., known_hash: _Optional[bytes] = ...) -> None: ...

class ExchangeReply(_message.Message):
    __slots__ = ("known", "tables", "error", "hash", "left_out", "not_known", "required_level")
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    HASH_FIELD_NUMBER: _ClassVar[int]
    LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    NOT_KNOWN_FIELD_NUMBER: _ClassVar[int]
    REQUIRED_LEVEL_FIELD_NUMBER: _ClassVar[int]
    known: bool
    tables: _containers.RepeatedCompositeFieldContainer[TableState]
    error: str
    hash: bytes
    left_out: bool
    not_known: bool
    required_level: int
    def __init__(self, known: _Optional[bool] = ..., tables: _Optional[_Iterable[_Union[TableState, _Mapping]]] = ..., error: _Optional[str] = ..., hash: _Optional[bytes] = ..., left_out: _Optional[bool] = ..., not_known: _Optional[bool] = ..., required_level: _Optional[int] = ...) -> None: ...

class JoinRequest(_message.Message):
    __slots__ = ("region", "to_region", "definition")
    REGION_FIELD_NUMBER: _ClassVar[int]
    TO_REGION_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    region: str
    to_region: str
    definition: bytes
    def __init__(self, region: _Optional[str] = ..., to_region: _Optional[str] = ..., definition: _Optional[bytes] = ...) -> None: ...

class JoinReply(_message.Message):
    __slots__ = ("refused", "error", "voter")
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    VOTER_FIELD_NUMBER: _ClassVar[int]
    refused: bool
    error: str
    voter: int
    def __init__(self, refused: _Optional[bool] = ..., error: _Optional[str] = ..., voter: _Optional[int] = ...) -> None: ...

class TombstonesRequest(_message.Message):
    __slots__ = ("to_region", "definitions")
    TO_REGION_FIELD_NUMBER: _ClassVar[int]
    DEFINITIONS_FIELD_NUMBER: _ClassVar[int]
    to_region: str
    definitions: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, to_region: _Optional[str] = ..., definitions: _Optional[_Iterable[bytes]] = ...) -> None: ...

class TombstonesReply(_message.Message):
    __slots__ = ("applied",)
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    applied: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, applied: _Optional[_Iterable[int]] = ...) -> None: ...

class TableName(_message.Message):
    __slots__ = ("region", "to_region", "table", "since", "life", "generation")
    REGION_FIELD_NUMBER: _ClassVar[int]
    TO_REGION_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    LIFE_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    region: str
    to_region: str
    table: str
    since: int
    life: int
    generation: int
    def __init__(self, region: _Optional[str] = ..., to_region: _Optional[str] = ..., table: _Optional[str] = ..., since: _Optional[int] = ..., life: _Optional[int] = ..., generation: _Optional[int] = ...) -> None: ...

class ApplyRequest(_message.Message):
    __slots__ = ("table", "source", "position", "rows", "read_ms", "attestations")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    READ_MS_FIELD_NUMBER: _ClassVar[int]
    ATTESTATIONS_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    source: int
    position: int
    rows: _containers.RepeatedCompositeFieldContainer[_storage_pb2.RegionalRow]
    read_ms: int
    attestations: _containers.RepeatedCompositeFieldContainer[_storage_pb2.Attestation]
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., source: _Optional[int] = ..., position: _Optional[int] = ..., rows: _Optional[_Iterable[_Union[_storage_pb2.RegionalRow, _Mapping]]] = ..., read_ms: _Optional[int] = ..., attestations: _Optional[_Iterable[_Union[_storage_pb2.Attestation, _Mapping]]] = ...) -> None: ...

class ApplyReply(_message.Message):
    __slots__ = ("taken", "won", "lost", "error_type", "error", "attestations")
    TAKEN_FIELD_NUMBER: _ClassVar[int]
    WON_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ATTESTATIONS_FIELD_NUMBER: _ClassVar[int]
    taken: int
    won: int
    lost: int
    error_type: str
    error: str
    attestations: _containers.RepeatedCompositeFieldContainer[_storage_pb2.Attestation]
    def __init__(self, taken: _Optional[int] = ..., won: _Optional[int] = ..., lost: _Optional[int] = ..., error_type: _Optional[str] = ..., error: _Optional[str] = ..., attestations: _Optional[_Iterable[_Union[_storage_pb2.Attestation, _Mapping]]] = ...) -> None: ...

class RollCallRequest(_message.Message):
    __slots__ = ("table", "low", "high")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    LOW_FIELD_NUMBER: _ClassVar[int]
    HIGH_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    low: bytes
    high: bytes
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., low: _Optional[bytes] = ..., high: _Optional[bytes] = ...) -> None: ...

class RollCallReply(_message.Message):
    __slots__ = ("testimonies", "error")
    TESTIMONIES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    testimonies: _containers.RepeatedCompositeFieldContainer[_storage_pb2.Testimony]
    error: str
    def __init__(self, testimonies: _Optional[_Iterable[_Union[_storage_pb2.Testimony, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class AttestRequest(_message.Message):
    __slots__ = ("table", "attestations", "in_return")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ATTESTATIONS_FIELD_NUMBER: _ClassVar[int]
    IN_RETURN_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    attestations: _containers.RepeatedCompositeFieldContainer[_storage_pb2.Attestation]
    in_return: bool
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., attestations: _Optional[_Iterable[_Union[_storage_pb2.Attestation, _Mapping]]] = ..., in_return: _Optional[bool] = ...) -> None: ...

class AttestReply(_message.Message):
    __slots__ = ("attestations", "error")
    ATTESTATIONS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    attestations: _containers.RepeatedCompositeFieldContainer[_storage_pb2.Attestation]
    error: str
    def __init__(self, attestations: _Optional[_Iterable[_Union[_storage_pb2.Attestation, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class DigestRequest(_message.Message):
    __slots__ = ("table", "ranges", "tombstones", "items_max")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    TOMBSTONES_FIELD_NUMBER: _ClassVar[int]
    ITEMS_MAX_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    ranges: _containers.RepeatedCompositeFieldContainer[Range]
    tombstones: bool
    items_max: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., ranges: _Optional[_Iterable[_Union[Range, _Mapping]]] = ..., tombstones: _Optional[bool] = ..., items_max: _Optional[_Iterable[int]] = ...) -> None: ...

class Range(_message.Message):
    __slots__ = ("low", "high")
    LOW_FIELD_NUMBER: _ClassVar[int]
    HIGH_FIELD_NUMBER: _ClassVar[int]
    low: bytes
    high: bytes
    def __init__(self, low: _Optional[bytes] = ..., high: _Optional[bytes] = ...) -> None: ...

class DigestReply(_message.Message):
    __slots__ = ("sums", "items", "error")
    SUMS_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    sums: _containers.RepeatedScalarFieldContainer[bytes]
    items: _containers.RepeatedScalarFieldContainer[int]
    error: str
    def __init__(self, sums: _Optional[_Iterable[bytes]] = ..., items: _Optional[_Iterable[int]] = ..., error: _Optional[str] = ...) -> None: ...

class RowsRequest(_message.Message):
    __slots__ = ("table", "range", "after", "tombstones")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    TOMBSTONES_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    range: Range
    after: bytes
    tombstones: bool
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., range: _Optional[_Union[Range, _Mapping]] = ..., after: _Optional[bytes] = ..., tombstones: _Optional[bool] = ...) -> None: ...

class RowsReply(_message.Message):
    __slots__ = ("rows", "after", "read_ms", "error", "restored")
    ROWS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    READ_MS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    rows: _containers.RepeatedCompositeFieldContainer[_storage_pb2.RegionalRow]
    after: bytes
    read_ms: int
    error: str
    restored: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, rows: _Optional[_Iterable[_Union[_storage_pb2.RegionalRow, _Mapping]]] = ..., after: _Optional[bytes] = ..., read_ms: _Optional[int] = ..., error: _Optional[str] = ..., restored: _Optional[_Iterable[str]] = ...) -> None: ...

class MendRequest(_message.Message):
    __slots__ = ("table", "rows", "read_ms", "mode", "delivered", "restored")
    class Mode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        COPY: _ClassVar[MendRequest.Mode]
        SKIP: _ClassVar[MendRequest.Mode]
        JUDGE: _ClassVar[MendRequest.Mode]
        REMOVE: _ClassVar[MendRequest.Mode]
    COPY: MendRequest.Mode
    SKIP: MendRequest.Mode
    JUDGE: MendRequest.Mode
    REMOVE: MendRequest.Mode
    TABLE_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    READ_MS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_FIELD_NUMBER: _ClassVar[int]
    RESTORED_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    rows: _containers.RepeatedCompositeFieldContainer[_storage_pb2.RegionalRow]
    read_ms: int
    mode: MendRequest.Mode
    delivered: int
    restored: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., rows: _Optional[_Iterable[_Union[_storage_pb2.RegionalRow, _Mapping]]] = ..., read_ms: _Optional[int] = ..., mode: _Optional[_Union[MendRequest.Mode, str]] = ..., delivered: _Optional[int] = ..., restored: _Optional[_Iterable[str]] = ...) -> None: ...

class MendReply(_message.Message):
    __slots__ = ("won", "lost", "error", "deleted", "undecided", "locked")
    WON_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    UNDECIDED_FIELD_NUMBER: _ClassVar[int]
    LOCKED_FIELD_NUMBER: _ClassVar[int]
    won: int
    lost: int
    error: str
    deleted: _containers.RepeatedScalarFieldContainer[bytes]
    undecided: int
    locked: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, won: _Optional[int] = ..., lost: _Optional[int] = ..., error: _Optional[str] = ..., deleted: _Optional[_Iterable[bytes]] = ..., undecided: _Optional[int] = ..., locked: _Optional[_Iterable[bytes]] = ...) -> None: ...

class HorizonRequest(_message.Message):
    __slots__ = ("table", "settle_ms")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    SETTLE_MS_FIELD_NUMBER: _ClassVar[int]
    table: TableName
    settle_ms: int
    def __init__(self, table: _Optional[_Union[TableName, _Mapping]] = ..., settle_ms: _Optional[int] = ...) -> None: ...

class HorizonReply(_message.Message):
    __slots__ = ("settled", "error")
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    settled: _containers.RepeatedCompositeFieldContainer[Settled]
    error: str
    def __init__(self, settled: _Optional[_Iterable[_Union[Settled, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class Settled(_message.Message):
    __slots__ = ("region", "stamp")
    REGION_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    region: str
    stamp: int
    def __init__(self, region: _Optional[str] = ..., stamp: _Optional[int] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ("cluster_id",)
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class StatusReply(_message.Message):
    __slots__ = ("region", "replicator", "links", "peers", "journals")
    REGION_FIELD_NUMBER: _ClassVar[int]
    REPLICATOR_FIELD_NUMBER: _ClassVar[int]
    LINKS_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    JOURNALS_FIELD_NUMBER: _ClassVar[int]
    region: str
    replicator: str
    links: _containers.RepeatedCompositeFieldContainer[LinkStatus]
    peers: _containers.RepeatedCompositeFieldContainer[PeerStatus]
    journals: _containers.RepeatedCompositeFieldContainer[JournalStatus]
    def __init__(self, region: _Optional[str] = ..., replicator: _Optional[str] = ..., links: _Optional[_Iterable[_Union[LinkStatus, _Mapping]]] = ..., peers: _Optional[_Iterable[_Union[PeerStatus, _Mapping]]] = ..., journals: _Optional[_Iterable[_Union[JournalStatus, _Mapping]]] = ...) -> None: ...

class JournalStatus(_message.Message):
    __slots__ = ("table", "state", "regions", "witness", "leader", "epoch", "kept", "unapplied", "silent", "trouble", "writes", "conflicts", "standby", "reason")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    REGIONS_FIELD_NUMBER: _ClassVar[int]
    WITNESS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    UNAPPLIED_FIELD_NUMBER: _ClassVar[int]
    SILENT_FIELD_NUMBER: _ClassVar[int]
    TROUBLE_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    table: str
    state: str
    regions: _containers.RepeatedScalarFieldContainer[str]
    witness: str
    leader: str
    epoch: int
    kept: int
    unapplied: int
    silent: _containers.RepeatedScalarFieldContainer[str]
    trouble: str
    writes: int
    conflicts: int
    standby: bool
    reason: str
    def __init__(self, table: _Optional[str] = ..., state: _Optional[str] = ..., regions: _Optional[_Iterable[str]] = ..., witness: _Optional[str] = ..., leader: _Optional[str] = ..., epoch: _Optional[int] = ..., kept: _Optional[int] = ..., unapplied: _Optional[int] = ..., silent: _Optional[_Iterable[str]] = ..., trouble: _Optional[str] = ..., writes: _Optional[int] = ..., conflicts: _Optional[int] = ..., standby: _Optional[bool] = ..., reason: _Optional[str] = ...) -> None: ...

class LinkStatus(_message.Message):
    __slots__ = ("table", "region", "state", "pending", "lag_seconds", "sent", "conflicts", "parked", "last_error", "last_error_ms", "link", "explanation", "has_recovered")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    LAG_SECONDS_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    PARKED_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_MS_FIELD_NUMBER: _ClassVar[int]
    LINK_FIELD_NUMBER: _ClassVar[int]
    EXPLANATION_FIELD_NUMBER: _ClassVar[int]
    HAS_RECOVERED_FIELD_NUMBER: _ClassVar[int]
    table: str
    region: str
    state: str
    pending: int
    lag_seconds: float
    sent: int
    conflicts: int
    parked: bool
    last_error: str
    last_error_ms: int
    link: str
    explanation: str
    has_recovered: bool
    def __init__(self, table: _Optional[str] = ..., region: _Optional[str] = ..., state: _Optional[str] = ..., pending: _Optional[int] = ..., lag_seconds: _Optional[float] = ..., sent: _Optional[int] = ..., conflicts: _Optional[int] = ..., parked: _Optional[bool] = ..., last_error: _Optional[str] = ..., last_error_ms: _Optional[int] = ..., link: _Optional[str] = ..., explanation: _Optional[str] = ..., has_recovered: _Optional[bool] = ...) -> None: ...

class PeerStatus(_message.Message):
    __slots__ = ("region", "reachable", "last_error")
    REGION_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    LAST_ERROR_FIELD_NUMBER: _ClassVar[int]
    region: str
    reachable: bool
    last_error: str
    def __init__(self, region: _Optional[str] = ..., reachable: _Optional[bool] = ..., last_error: _Optional[str] = ...) -> None: ...

class CompareRequest(_message.Message):
    __slots__ = ("cluster_id", "table")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    table: str
    def __init__(self, cluster_id: _Optional[str] = ..., table: _Optional[str] = ...) -> None: ...

class CompareReply(_message.Message):
    __slots__ = ("comparisons", "error")
    COMPARISONS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    comparisons: _containers.RepeatedCompositeFieldContainer[Comparison]
    error: str
    def __init__(self, comparisons: _Optional[_Iterable[_Union[Comparison, _Mapping]]] = ..., error: _Optional[str] = ...) -> None: ...

class Comparison(_message.Message):
    __slots__ = ("region", "items_here", "items_there", "ranges", "differing", "mended_here", "mended_there", "error", "undecided")
    class UndecidedEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    REGION_FIELD_NUMBER: _ClassVar[int]
    ITEMS_HERE_FIELD_NUMBER: _ClassVar[int]
    ITEMS_THERE_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    DIFFERING_FIELD_NUMBER: _ClassVar[int]
    MENDED_HERE_FIELD_NUMBER: _ClassVar[int]
    MENDED_THERE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    UNDECIDED_FIELD_NUMBER: _ClassVar[int]
    region: str
    items_here: int
    items_there: int
    ranges: int
    differing: int
    mended_here: int
    mended_there: int
    error: str
    undecided: _containers.ScalarMap[str, int]
    def __init__(self, region: _Optional[str] = ..., items_here: _Optional[int] = ..., items_there: _Optional[int] = ..., ranges: _Optional[int] = ..., differing: _Optional[int] = ..., mended_here: _Optional[int] = ..., mended_there: _Optional[int] = ..., error: _Optional[str] = ..., undecided: _Optional[_Mapping[str, int]] = ...) -> None: ...

class RepairRequest(_message.Message):
    __slots__ = ("cluster_id", "table", "trusted")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    TRUSTED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    table: str
    trusted: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cluster_id: _Optional[str] = ..., table: _Optional[str] = ..., trusted: _Optional[_Iterable[str]] = ...) -> None: ...

class RelinkRequest(_message.Message):
    __slots__ = ("to_region", "definition", "trusted")
    TO_REGION_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    TRUSTED_FIELD_NUMBER: _ClassVar[int]
    to_region: str
    definition: bytes
    trusted: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, to_region: _Optional[str] = ..., definition: _Optional[bytes] = ..., trusted: _Optional[_Iterable[str]] = ...) -> None: ...

class RepairReply(_message.Message):
    __slots__ = ("links", "errors")
    LINKS_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    links: _containers.RepeatedScalarFieldContainer[str]
    errors: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, links: _Optional[_Iterable[str]] = ..., errors: _Optional[_Iterable[str]] = ...) -> None: ...

class AcceptLossRequest(_message.Message):
    __slots__ = ("cluster_id", "without")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    without: str
    def __init__(self, cluster_id: _Optional[str] = ..., without: _Optional[str] = ...) -> None: ...

class AcceptLossReply(_message.Message):
    __slots__ = ("tables", "error", "awaited")
    TABLES_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    AWAITED_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedScalarFieldContainer[str]
    error: str
    awaited: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, tables: _Optional[_Iterable[str]] = ..., error: _Optional[str] = ..., awaited: _Optional[_Iterable[str]] = ...) -> None: ...

class JournalFrame(_message.Message):
    __slots__ = ("messages", "region", "ticks", "heard_ticks")
    MESSAGES_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    TICKS_FIELD_NUMBER: _ClassVar[int]
    HEARD_TICKS_FIELD_NUMBER: _ClassVar[int]
    messages: _containers.RepeatedCompositeFieldContainer[JournalMessage]
    region: str
    ticks: int
    heard_ticks: int
    def __init__(self, messages: _Optional[_Iterable[_Union[JournalMessage, _Mapping]]] = ..., region: _Optional[str] = ..., ticks: _Optional[int] = ..., heard_ticks: _Optional[int] = ...) -> None: ...

class JournalMessage(_message.Message):
    __slots__ = ("journal", "from_voter", "to_voter", "generation", "append", "appended", "vote_request", "vote", "beat", "beat_reply", "submission", "page_request", "page", "flush_counts", "awaited", "given_up", "is_out")
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    FROM_VOTER_FIELD_NUMBER: _ClassVar[int]
    TO_VOTER_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    APPEND_FIELD_NUMBER: _ClassVar[int]
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    VOTE_REQUEST_FIELD_NUMBER: _ClassVar[int]
    VOTE_FIELD_NUMBER: _ClassVar[int]
    BEAT_FIELD_NUMBER: _ClassVar[int]
    BEAT_REPLY_FIELD_NUMBER: _ClassVar[int]
    SUBMISSION_FIELD_NUMBER: _ClassVar[int]
    PAGE_REQUEST_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    FLUSH_COUNTS_FIELD_NUMBER: _ClassVar[int]
    AWAITED_FIELD_NUMBER: _ClassVar[int]
    GIVEN_UP_FIELD_NUMBER: _ClassVar[int]
    IS_OUT_FIELD_NUMBER: _ClassVar[int]
    journal: int
    from_voter: int
    to_voter: int
    generation: int
    append: _members_pb2.Append
    appended: _replication_pb2.Appended
    vote_request: _replication_pb2.VoteRequest
    vote: _replication_pb2.VoteReply
    beat: JournalBeat
    beat_reply: JournalBeatReply
    submission: JournalEntry
    page_request: JournalPageRequest
    page: JournalPage
    flush_counts: bytes
    awaited: int
    given_up: int
    is_out: bool
    def __init__(self, journal: _Optional[int] = ..., from_voter: _Optional[int] = ..., to_voter: _Optional[int] = ..., generation: _Optional[int] = ..., append: _Optional[_Union[_members_pb2.Append, _Mapping]] = ..., appended: _Optional[_Union[_replication_pb2.Appended, _Mapping]] = ..., vote_request: _Optional[_Union[_replication_pb2.VoteRequest, _Mapping]] = ..., vote: _Optional[_Union[_replication_pb2.VoteReply, _Mapping]] = ..., beat: _Optional[_Union[JournalBeat, _Mapping]] = ..., beat_reply: _Optional[_Union[JournalBeatReply, _Mapping]] = ..., submission: _Optional[_Union[JournalEntry, _Mapping]] = ..., page_request: _Optional[_Union[JournalPageRequest, _Mapping]] = ..., page: _Optional[_Union[JournalPage, _Mapping]] = ..., flush_counts: _Optional[bytes] = ..., awaited: _Optional[int] = ..., given_up: _Optional[int] = ..., is_out: _Optional[bool] = ...) -> None: ...

class JournalPageRequest(_message.Message):
    __slots__ = ("base", "after", "recheck", "scan")
    BASE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    RECHECK_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    base: int
    after: bytes
    recheck: PageSource
    scan: int
    def __init__(self, base: _Optional[int] = ..., after: _Optional[bytes] = ..., recheck: _Optional[_Union[PageSource, _Mapping]] = ..., scan: _Optional[int] = ...) -> None: ...

class PageSource(_message.Message):
    __slots__ = ("name", "low")
    NAME_FIELD_NUMBER: _ClassVar[int]
    LOW_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    low: bytes
    def __init__(self, name: _Optional[bytes] = ..., low: _Optional[bytes] = ...) -> None: ...

class JournalPage(_message.Message):
    __slots__ = ("after", "rows", "is_last", "sources", "scan", "verifying", "has_passed")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    IS_LAST_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    VERIFYING_FIELD_NUMBER: _ClassVar[int]
    HAS_PASSED_FIELD_NUMBER: _ClassVar[int]
    after: bytes
    rows: _containers.RepeatedCompositeFieldContainer[_storage_pb2.RegionalRow]
    is_last: bool
    sources: _containers.RepeatedCompositeFieldContainer[PageSource]
    scan: int
    verifying: bool
    has_passed: bool
    def __init__(self, after: _Optional[bytes] = ..., rows: _Optional[_Iterable[_Union[_storage_pb2.RegionalRow, _Mapping]]] = ..., is_last: _Optional[bool] = ..., sources: _Optional[_Iterable[_Union[PageSource, _Mapping]]] = ..., scan: _Optional[int] = ..., verifying: _Optional[bool] = ..., has_passed: _Optional[bool] = ...) -> None: ...

class JournalBeat(_message.Message):
    __slots__ = ("epoch", "commit", "durable", "applied_by_all", "sent", "lacks_room", "stopped", "out")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    APPLIED_BY_ALL_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    LACKS_ROOM_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    OUT_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    commit: int
    durable: int
    applied_by_all: int
    sent: float
    lacks_room: bool
    stopped: str
    out: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, epoch: _Optional[int] = ..., commit: _Optional[int] = ..., durable: _Optional[int] = ..., applied_by_all: _Optional[int] = ..., sent: _Optional[float] = ..., lacks_room: _Optional[bool] = ..., stopped: _Optional[str] = ..., out: _Optional[_Iterable[int]] = ...) -> None: ...

class JournalBeatReply(_message.Message):
    __slots__ = ("epoch", "sent", "follows", "applied", "is_full", "stopped")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    SENT_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    IS_FULL_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    sent: float
    follows: bool
    applied: int
    is_full: bool
    stopped: str
    def __init__(self, epoch: _Optional[int] = ..., sent: _Optional[float] = ..., follows: _Optional[bool] = ..., applied: _Optional[int] = ..., is_full: _Optional[bool] = ..., stopped: _Optional[str] = ...) -> None: ...

class JournalEntry(_message.Message):
    __slots__ = ("id", "region", "base", "rows", "lost", "expired", "ends")
    ID_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    ENDS_FIELD_NUMBER: _ClassVar[int]
    id: int
    region: str
    base: int
    rows: _containers.RepeatedCompositeFieldContainer[_storage_pb2.RegionalRow]
    lost: _containers.RepeatedScalarFieldContainer[int]
    expired: _containers.RepeatedScalarFieldContainer[int]
    ends: bool
    def __init__(self, id: _Optional[int] = ..., region: _Optional[str] = ..., base: _Optional[int] = ..., rows: _Optional[_Iterable[_Union[_storage_pb2.RegionalRow, _Mapping]]] = ..., lost: _Optional[_Iterable[int]] = ..., expired: _Optional[_Iterable[int]] = ..., ends: _Optional[bool] = ...) -> None: ...

class StrongRequests(_message.Message):
    __slots__ = ("requests", "cancelled")
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    requests: _containers.RepeatedCompositeFieldContainer[StrongRequest]
    cancelled: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, requests: _Optional[_Iterable[_Union[StrongRequest, _Mapping]]] = ..., cancelled: _Optional[_Iterable[int]] = ...) -> None: ...

class StrongRequest(_message.Message):
    __slots__ = ("id", "journal", "deadline_ms", "write", "unmetered", "brief", "setback")
    ID_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_MS_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    UNMETERED_FIELD_NUMBER: _ClassVar[int]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    SETBACK_FIELD_NUMBER: _ClassVar[int]
    id: int
    journal: int
    deadline_ms: int
    write: _storage_pb2.Action
    unmetered: bool
    brief: bool
    setback: int
    def __init__(self, id: _Optional[int] = ..., journal: _Optional[int] = ..., deadline_ms: _Optional[int] = ..., write: _Optional[_Union[_storage_pb2.Action, _Mapping]] = ..., unmetered: _Optional[bool] = ..., brief: _Optional[bool] = ..., setback: _Optional[int] = ...) -> None: ...

class StrongReplies(_message.Message):
    __slots__ = ("replies",)
    REPLIES_FIELD_NUMBER: _ClassVar[int]
    replies: _containers.RepeatedCompositeFieldContainer[StrongReply]
    def __init__(self, replies: _Optional[_Iterable[_Union[StrongReply, _Mapping]]] = ...) -> None: ...

class StrongReply(_message.Message):
    __slots__ = ("id", "result")
    ID_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    id: int
    result: _storage_pb2.ActionResult
    def __init__(self, id: _Optional[int] = ..., result: _Optional[_Union[_storage_pb2.ActionResult, _Mapping]] = ...) -> None: ...
