from trizone.cluster.wire import common_pb2 as _common_pb2
from trizone.cluster.wire import node_pb2 as _node_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class WatchRequest(_message.Message):
    __slots__ = ("cluster_id", "epoch", "version", "router", "supported_level", "region_levels", "refusals", "broken_links", "expiring_certificates", "replicator")
    class RegionLevelsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ROUTER_FIELD_NUMBER: _ClassVar[int]
    SUPPORTED_LEVEL_FIELD_NUMBER: _ClassVar[int]
    REGION_LEVELS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    BROKEN_LINKS_FIELD_NUMBER: _ClassVar[int]
    EXPIRING_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    REPLICATOR_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    epoch: int
    version: int
    router: _common_pb2.RouterRecord
    supported_level: int
    region_levels: _containers.ScalarMap[str, int]
    refusals: _containers.RepeatedScalarFieldContainer[str]
    broken_links: _containers.RepeatedCompositeFieldContainer[_node_pb2.BrokenLink]
    expiring_certificates: _containers.RepeatedCompositeFieldContainer[_common_pb2.ExpiringCertificate]
    replicator: _common_pb2.RouterRecord
    def __init__(self, cluster_id: _Optional[str] = ..., epoch: _Optional[int] = ..., version: _Optional[int] = ..., router: _Optional[_Union[_common_pb2.RouterRecord, _Mapping]] = ..., supported_level: _Optional[int] = ..., region_levels: _Optional[_Mapping[str, int]] = ..., refusals: _Optional[_Iterable[str]] = ..., broken_links: _Optional[_Iterable[_Union[_node_pb2.BrokenLink, _Mapping]]] = ..., expiring_certificates: _Optional[_Iterable[_Union[_common_pb2.ExpiringCertificate, _Mapping]]] = ..., replicator: _Optional[_Union[_common_pb2.RouterRecord, _Mapping]] = ...) -> None: ...

class TableRequest(_message.Message):
    __slots__ = ("cluster_id", "name", "definition", "schema_version", "table_version", "tombstones", "record", "inherits_key", "table", "streams", "note")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    SCHEMA_VERSION_FIELD_NUMBER: _ClassVar[int]
    TABLE_VERSION_FIELD_NUMBER: _ClassVar[int]
    TOMBSTONES_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    INHERITS_KEY_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    name: str
    definition: bytes
    schema_version: int
    table_version: int
    tombstones: _containers.RepeatedScalarFieldContainer[int]
    record: _common_pb2.KindRecord
    inherits_key: bool
    table: int
    streams: _containers.RepeatedScalarFieldContainer[str]
    note: str
    def __init__(self, cluster_id: _Optional[str] = ..., name: _Optional[str] = ..., definition: _Optional[bytes] = ..., schema_version: _Optional[int] = ..., table_version: _Optional[int] = ..., tombstones: _Optional[_Iterable[int]] = ..., record: _Optional[_Union[_common_pb2.KindRecord, _Mapping]] = ..., inherits_key: _Optional[bool] = ..., table: _Optional[int] = ..., streams: _Optional[_Iterable[str]] = ..., note: _Optional[str] = ...) -> None: ...

class TableReply(_message.Message):
    __slots__ = ("table", "epoch", "version", "error_type", "error_message", "not_leader", "leader", "in_doubt")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    table: _common_pb2.TableRecord
    epoch: int
    version: int
    error_type: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    def __init__(self, table: _Optional[_Union[_common_pb2.TableRecord, _Mapping]] = ..., epoch: _Optional[int] = ..., version: _Optional[int] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ...) -> None: ...

class UserRequest(_message.Message):
    __slots__ = ("cluster_id", "name", "definition", "user_version")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_FIELD_NUMBER: _ClassVar[int]
    USER_VERSION_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    name: str
    definition: bytes
    user_version: int
    def __init__(self, cluster_id: _Optional[str] = ..., name: _Optional[str] = ..., definition: _Optional[bytes] = ..., user_version: _Optional[int] = ...) -> None: ...

class UserReply(_message.Message):
    __slots__ = ("user", "error_type", "error_message", "not_leader", "leader", "in_doubt")
    USER_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    user: _common_pb2.UserRecord
    error_type: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    def __init__(self, user: _Optional[_Union[_common_pb2.UserRecord, _Mapping]] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ...) -> None: ...

class RecordRequest(_message.Message):
    __slots__ = ("cluster_id", "record", "write")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    record: _common_pb2.KindRecord
    write: bool
    def __init__(self, cluster_id: _Optional[str] = ..., record: _Optional[_Union[_common_pb2.KindRecord, _Mapping]] = ..., write: _Optional[bool] = ...) -> None: ...

class RecordReply(_message.Message):
    __slots__ = ("record", "epoch", "version", "error_type", "error_message", "not_leader", "leader", "in_doubt")
    RECORD_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    record: _common_pb2.KindRecord
    epoch: int
    version: int
    error_type: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    def __init__(self, record: _Optional[_Union[_common_pb2.KindRecord, _Mapping]] = ..., epoch: _Optional[int] = ..., version: _Optional[int] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ...) -> None: ...

class SplitRequest(_message.Message):
    __slots__ = ("cluster_id", "job", "table", "partition", "cut")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    CUT_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    job: str
    table: int
    partition: int
    cut: bytes
    def __init__(self, cluster_id: _Optional[str] = ..., job: _Optional[str] = ..., table: _Optional[int] = ..., partition: _Optional[int] = ..., cut: _Optional[bytes] = ...) -> None: ...

class NodeRequest(_message.Message):
    __slots__ = ("cluster_id", "node", "change")
    class Change(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        NONE: _ClassVar[NodeRequest.Change]
        DRAIN: _ClassVar[NodeRequest.Change]
        UNDRAIN: _ClassVar[NodeRequest.Change]
        REMOVE: _ClassVar[NodeRequest.Change]
        ADOPT: _ClassVar[NodeRequest.Change]
    NONE: NodeRequest.Change
    DRAIN: NodeRequest.Change
    UNDRAIN: NodeRequest.Change
    REMOVE: NodeRequest.Change
    ADOPT: NodeRequest.Change
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node: str
    change: NodeRequest.Change
    def __init__(self, cluster_id: _Optional[str] = ..., node: _Optional[str] = ..., change: _Optional[_Union[NodeRequest.Change, str]] = ...) -> None: ...

class NodeReply(_message.Message):
    __slots__ = ("nodes", "note", "error_message", "not_leader", "leader", "in_doubt")
    NODES_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[NodeState]
    note: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    def __init__(self, nodes: _Optional[_Iterable[_Union[NodeState, _Mapping]]] = ..., note: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ...) -> None: ...

class NodeState(_message.Message):
    __slots__ = ("node", "state", "silent_seconds", "replicas", "leaving", "leaders", "disk_free")
    NODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    SILENT_SECONDS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    LEAVING_FIELD_NUMBER: _ClassVar[int]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_FIELD_NUMBER: _ClassVar[int]
    node: _common_pb2.NodeRecord
    state: str
    silent_seconds: int
    replicas: int
    leaving: int
    leaders: int
    disk_free: int
    def __init__(self, node: _Optional[_Union[_common_pb2.NodeRecord, _Mapping]] = ..., state: _Optional[str] = ..., silent_seconds: _Optional[int] = ..., replicas: _Optional[int] = ..., leaving: _Optional[int] = ..., leaders: _Optional[int] = ..., disk_free: _Optional[int] = ...) -> None: ...

class RecoveryRequest(_message.Message):
    __slots__ = ("cluster_id", "step", "nodes", "zones", "seeds", "member", "lost", "takes_over")
    class Step(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        PLAN: _ClassVar[RecoveryRequest.Step]
        BEGIN: _ClassVar[RecoveryRequest.Step]
        FOLLOW: _ClassVar[RecoveryRequest.Step]
    PLAN: RecoveryRequest.Step
    BEGIN: RecoveryRequest.Step
    FOLLOW: RecoveryRequest.Step
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    ZONES_FIELD_NUMBER: _ClassVar[int]
    SEEDS_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    TAKES_OVER_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    step: RecoveryRequest.Step
    nodes: _containers.RepeatedScalarFieldContainer[str]
    zones: _containers.RepeatedScalarFieldContainer[str]
    seeds: _containers.RepeatedScalarFieldContainer[str]
    member: str
    lost: _containers.RepeatedScalarFieldContainer[int]
    takes_over: bool
    def __init__(self, cluster_id: _Optional[str] = ..., step: _Optional[_Union[RecoveryRequest.Step, str]] = ..., nodes: _Optional[_Iterable[str]] = ..., zones: _Optional[_Iterable[str]] = ..., seeds: _Optional[_Iterable[str]] = ..., member: _Optional[str] = ..., lost: _Optional[_Iterable[int]] = ..., takes_over: _Optional[bool] = ...) -> None: ...

class RecoveryReply(_message.Message):
    __slots__ = ("report", "error_message", "patience_s")
    REPORT_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    PATIENCE_S_FIELD_NUMBER: _ClassVar[int]
    report: bytes
    error_message: str
    patience_s: float
    def __init__(self, report: _Optional[bytes] = ..., error_message: _Optional[str] = ..., patience_s: _Optional[float] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ("cluster_id",)
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    def __init__(self, cluster_id: _Optional[str] = ...) -> None: ...

class StatusReply(_message.Message):
    __slots__ = ("catalog", "nodes", "routers", "pid", "member", "loads", "archive", "key_problem", "key_hiding", "node_failures", "events", "refusals", "catalog_problems", "region", "replicators", "broken_links", "stalled_nodes", "work", "expiring_certificates", "faults")
    class NodeFailuresEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CATALOG_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    ROUTERS_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    MEMBER_FIELD_NUMBER: _ClassVar[int]
    LOADS_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    KEY_PROBLEM_FIELD_NUMBER: _ClassVar[int]
    KEY_HIDING_FIELD_NUMBER: _ClassVar[int]
    NODE_FAILURES_FIELD_NUMBER: _ClassVar[int]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    CATALOG_PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    REPLICATORS_FIELD_NUMBER: _ClassVar[int]
    BROKEN_LINKS_FIELD_NUMBER: _ClassVar[int]
    STALLED_NODES_FIELD_NUMBER: _ClassVar[int]
    WORK_FIELD_NUMBER: _ClassVar[int]
    EXPIRING_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    FAULTS_FIELD_NUMBER: _ClassVar[int]
    catalog: _common_pb2.CatalogUpdate
    nodes: _containers.RepeatedCompositeFieldContainer[_node_pb2.Report]
    routers: _containers.RepeatedCompositeFieldContainer[_common_pb2.RouterRecord]
    pid: int
    member: MemberRecord
    loads: _containers.RepeatedCompositeFieldContainer[PartitionLoad]
    archive: ArchiveStatus
    key_problem: str
    key_hiding: str
    node_failures: _containers.ScalarMap[str, str]
    events: _containers.RepeatedCompositeFieldContainer[ClusterEvent]
    refusals: _containers.RepeatedScalarFieldContainer[str]
    catalog_problems: _containers.RepeatedScalarFieldContainer[str]
    region: str
    replicators: _containers.RepeatedCompositeFieldContainer[_common_pb2.RouterRecord]
    broken_links: _containers.RepeatedCompositeFieldContainer[_node_pb2.BrokenLink]
    stalled_nodes: _containers.RepeatedCompositeFieldContainer[StalledNode]
    work: _containers.RepeatedCompositeFieldContainer[WorkProgress]
    expiring_certificates: _containers.RepeatedCompositeFieldContainer[_common_pb2.ExpiringCertificate]
    faults: _containers.RepeatedCompositeFieldContainer[ActiveFault]
    def __init__(self, catalog: _Optional[_Union[_common_pb2.CatalogUpdate, _Mapping]] = ..., nodes: _Optional[_Iterable[_Union[_node_pb2.Report, _Mapping]]] = ..., routers: _Optional[_Iterable[_Union[_common_pb2.RouterRecord, _Mapping]]] = ..., pid: _Optional[int] = ..., member: _Optional[_Union[MemberRecord, _Mapping]] = ..., loads: _Optional[_Iterable[_Union[PartitionLoad, _Mapping]]] = ..., archive: _Optional[_Union[ArchiveStatus, _Mapping]] = ..., key_problem: _Optional[str] = ..., key_hiding: _Optional[str] = ..., node_failures: _Optional[_Mapping[str, str]] = ..., events: _Optional[_Iterable[_Union[ClusterEvent, _Mapping]]] = ..., refusals: _Optional[_Iterable[str]] = ..., catalog_problems: _Optional[_Iterable[str]] = ..., region: _Optional[str] = ..., replicators: _Optional[_Iterable[_Union[_common_pb2.RouterRecord, _Mapping]]] = ..., broken_links: _Optional[_Iterable[_Union[_node_pb2.BrokenLink, _Mapping]]] = ..., stalled_nodes: _Optional[_Iterable[_Union[StalledNode, _Mapping]]] = ..., work: _Optional[_Iterable[_Union[WorkProgress, _Mapping]]] = ..., expiring_certificates: _Optional[_Iterable[_Union[_common_pb2.ExpiringCertificate, _Mapping]]] = ..., faults: _Optional[_Iterable[_Union[ActiveFault, _Mapping]]] = ...) -> None: ...

class ActiveFault(_message.Message):
    __slots__ = ("id", "kind", "target", "left_s")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    LEFT_S_FIELD_NUMBER: _ClassVar[int]
    id: int
    kind: str
    target: str
    left_s: float
    def __init__(self, id: _Optional[int] = ..., kind: _Optional[str] = ..., target: _Optional[str] = ..., left_s: _Optional[float] = ...) -> None: ...

class WorkProgress(_message.Message):
    __slots__ = ("id", "kind", "subject", "fraction", "remaining_s", "stalled_s", "note")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    FRACTION_FIELD_NUMBER: _ClassVar[int]
    REMAINING_S_FIELD_NUMBER: _ClassVar[int]
    STALLED_S_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: str
    subject: str
    fraction: float
    remaining_s: int
    stalled_s: int
    note: str
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[str] = ..., subject: _Optional[str] = ..., fraction: _Optional[float] = ..., remaining_s: _Optional[int] = ..., stalled_s: _Optional[int] = ..., note: _Optional[str] = ...) -> None: ...

class StalledNode(_message.Message):
    __slots__ = ("node", "avoided_s", "stalled_s")
    class StalledSEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: int
        def __init__(self, key: _Optional[int] = ..., value: _Optional[int] = ...) -> None: ...
    NODE_FIELD_NUMBER: _ClassVar[int]
    AVOIDED_S_FIELD_NUMBER: _ClassVar[int]
    STALLED_S_FIELD_NUMBER: _ClassVar[int]
    node: int
    avoided_s: int
    stalled_s: _containers.ScalarMap[int, int]
    def __init__(self, node: _Optional[int] = ..., avoided_s: _Optional[int] = ..., stalled_s: _Optional[_Mapping[int, int]] = ...) -> None: ...

class MemberRuns(_message.Message):
    __slots__ = ("own", "others", "leads")
    OWN_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    LEADS_FIELD_NUMBER: _ClassVar[int]
    own: int
    others: _containers.RepeatedScalarFieldContainer[int]
    leads: bool
    def __init__(self, own: _Optional[int] = ..., others: _Optional[_Iterable[int]] = ..., leads: _Optional[bool] = ...) -> None: ...

class ClusterEvent(_message.Message):
    __slots__ = ("time", "text")
    TIME_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    time: float
    text: str
    def __init__(self, time: _Optional[float] = ..., text: _Optional[str] = ...) -> None: ...

class ArchiveStatus(_message.Message):
    __slots__ = ("location", "size", "tables", "lag_seconds", "damaged", "problems", "history", "forked_from", "plain_tables", "backup_age_s", "backup_max_age_s", "past_events", "partial_backup", "backup_records_bytes", "backup_quota_bytes", "broken_windows")
    class PastEventsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    LOCATION_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    LAG_SECONDS_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    FORKED_FROM_FIELD_NUMBER: _ClassVar[int]
    PLAIN_TABLES_FIELD_NUMBER: _ClassVar[int]
    BACKUP_AGE_S_FIELD_NUMBER: _ClassVar[int]
    BACKUP_MAX_AGE_S_FIELD_NUMBER: _ClassVar[int]
    PAST_EVENTS_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_BACKUP_FIELD_NUMBER: _ClassVar[int]
    BACKUP_RECORDS_BYTES_FIELD_NUMBER: _ClassVar[int]
    BACKUP_QUOTA_BYTES_FIELD_NUMBER: _ClassVar[int]
    BROKEN_WINDOWS_FIELD_NUMBER: _ClassVar[int]
    location: str
    size: int
    tables: int
    lag_seconds: float
    damaged: int
    problems: _containers.RepeatedScalarFieldContainer[str]
    history: str
    forked_from: str
    plain_tables: _containers.RepeatedScalarFieldContainer[str]
    backup_age_s: float
    backup_max_age_s: float
    past_events: _containers.ScalarMap[str, str]
    partial_backup: PartialBackup
    backup_records_bytes: int
    backup_quota_bytes: int
    broken_windows: _containers.RepeatedCompositeFieldContainer[BrokenWindow]
    def __init__(self, location: _Optional[str] = ..., size: _Optional[int] = ..., tables: _Optional[int] = ..., lag_seconds: _Optional[float] = ..., damaged: _Optional[int] = ..., problems: _Optional[_Iterable[str]] = ..., history: _Optional[str] = ..., forked_from: _Optional[str] = ..., plain_tables: _Optional[_Iterable[str]] = ..., backup_age_s: _Optional[float] = ..., backup_max_age_s: _Optional[float] = ..., past_events: _Optional[_Mapping[str, str]] = ..., partial_backup: _Optional[_Union[PartialBackup, _Mapping]] = ..., backup_records_bytes: _Optional[int] = ..., backup_quota_bytes: _Optional[int] = ..., broken_windows: _Optional[_Iterable[_Union[BrokenWindow, _Mapping]]] = ...) -> None: ...

class BrokenWindow(_message.Message):
    __slots__ = ("table", "bounds_ms", "is_interrupted")
    TABLE_FIELD_NUMBER: _ClassVar[int]
    BOUNDS_MS_FIELD_NUMBER: _ClassVar[int]
    IS_INTERRUPTED_FIELD_NUMBER: _ClassVar[int]
    table: str
    bounds_ms: _containers.RepeatedScalarFieldContainer[int]
    is_interrupted: bool
    def __init__(self, table: _Optional[str] = ..., bounds_ms: _Optional[_Iterable[int]] = ..., is_interrupted: _Optional[bool] = ...) -> None: ...

class PartialBackup(_message.Message):
    __slots__ = ("age_s", "tables", "table_ages_s")
    class TableAgesSEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    AGE_S_FIELD_NUMBER: _ClassVar[int]
    TABLES_FIELD_NUMBER: _ClassVar[int]
    TABLE_AGES_S_FIELD_NUMBER: _ClassVar[int]
    age_s: float
    tables: int
    table_ages_s: _containers.ScalarMap[str, float]
    def __init__(self, age_s: _Optional[float] = ..., tables: _Optional[int] = ..., table_ages_s: _Optional[_Mapping[str, float]] = ...) -> None: ...

class ArchiveRequest(_message.Message):
    __slots__ = ("cluster_id", "table", "probe", "process", "asks_activity", "watched")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    PROBE_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    ASKS_ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    WATCHED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    table: int
    probe: str
    process: str
    asks_activity: bool
    watched: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, cluster_id: _Optional[str] = ..., table: _Optional[int] = ..., probe: _Optional[str] = ..., process: _Optional[str] = ..., asks_activity: _Optional[bool] = ..., watched: _Optional[_Iterable[int]] = ...) -> None: ...

class BackupActivity(_message.Message):
    __slots__ = ("idle_s", "problems", "has_claim", "turn_wait_s", "fractions")
    class IdleSEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: float
        def __init__(self, key: _Optional[int] = ..., value: _Optional[float] = ...) -> None: ...
    class ProblemsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: int
        value: str
        def __init__(self, key: _Optional[int] = ..., value: _Optional[str] = ...) -> None: ...
    class FractionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    IDLE_S_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    HAS_CLAIM_FIELD_NUMBER: _ClassVar[int]
    TURN_WAIT_S_FIELD_NUMBER: _ClassVar[int]
    FRACTIONS_FIELD_NUMBER: _ClassVar[int]
    idle_s: _containers.ScalarMap[int, float]
    problems: _containers.ScalarMap[int, str]
    has_claim: bool
    turn_wait_s: float
    fractions: _containers.ScalarMap[str, float]
    def __init__(self, idle_s: _Optional[_Mapping[int, float]] = ..., problems: _Optional[_Mapping[int, str]] = ..., has_claim: _Optional[bool] = ..., turn_wait_s: _Optional[float] = ..., fractions: _Optional[_Mapping[str, float]] = ...) -> None: ...

class ArchiveReply(_message.Message):
    __slots__ = ("root", "earliest_ms", "latest_ms", "error_type", "error_message", "not_leader", "leader", "in_doubt", "problem", "timeline", "agreed_time", "activity", "window", "lacks_archive")
    ROOT_FIELD_NUMBER: _ClassVar[int]
    EARLIEST_MS_FIELD_NUMBER: _ClassVar[int]
    LATEST_MS_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    TIMELINE_FIELD_NUMBER: _ClassVar[int]
    AGREED_TIME_FIELD_NUMBER: _ClassVar[int]
    ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    LACKS_ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    root: str
    earliest_ms: int
    latest_ms: int
    error_type: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    problem: str
    timeline: bytes
    agreed_time: float
    activity: BackupActivity
    window: bytes
    lacks_archive: bool
    def __init__(self, root: _Optional[str] = ..., earliest_ms: _Optional[int] = ..., latest_ms: _Optional[int] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ..., problem: _Optional[str] = ..., timeline: _Optional[bytes] = ..., agreed_time: _Optional[float] = ..., activity: _Optional[_Union[BackupActivity, _Mapping]] = ..., window: _Optional[bytes] = ..., lacks_archive: _Optional[bool] = ...) -> None: ...

class RowsRequest(_message.Message):
    __slots__ = ("cluster_id", "key", "request")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    key: bytes
    request: bytes
    def __init__(self, cluster_id: _Optional[str] = ..., key: _Optional[bytes] = ..., request: _Optional[bytes] = ...) -> None: ...

class RowsReply(_message.Message):
    __slots__ = ("reply", "error_type", "error_message", "not_leader", "leader", "in_doubt")
    REPLY_FIELD_NUMBER: _ClassVar[int]
    ERROR_TYPE_FIELD_NUMBER: _ClassVar[int]
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    reply: bytes
    error_type: str
    error_message: str
    not_leader: bool
    leader: str
    in_doubt: bool
    def __init__(self, reply: _Optional[bytes] = ..., error_type: _Optional[str] = ..., error_message: _Optional[str] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., in_doubt: _Optional[bool] = ...) -> None: ...

class PartitionLoad(_message.Message):
    __slots__ = ("partition", "read", "write", "unsplittable")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    UNSPLITTABLE_FIELD_NUMBER: _ClassVar[int]
    partition: int
    read: float
    write: float
    unsplittable: str
    def __init__(self, partition: _Optional[int] = ..., read: _Optional[float] = ..., write: _Optional[float] = ..., unsplittable: _Optional[str] = ...) -> None: ...

class MemberRecord(_message.Message):
    __slots__ = ("replica", "role", "epoch", "leader", "voters", "position", "applied", "serving", "supported_level", "level_limit", "levels_behind", "awaited_members")
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    SERVING_FIELD_NUMBER: _ClassVar[int]
    SUPPORTED_LEVEL_FIELD_NUMBER: _ClassVar[int]
    LEVEL_LIMIT_FIELD_NUMBER: _ClassVar[int]
    LEVELS_BEHIND_FIELD_NUMBER: _ClassVar[int]
    AWAITED_MEMBERS_FIELD_NUMBER: _ClassVar[int]
    replica: int
    role: str
    epoch: int
    leader: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    position: int
    applied: int
    serving: bool
    supported_level: int
    level_limit: int
    levels_behind: _containers.RepeatedScalarFieldContainer[str]
    awaited_members: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, replica: _Optional[int] = ..., role: _Optional[str] = ..., epoch: _Optional[int] = ..., leader: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., position: _Optional[int] = ..., applied: _Optional[int] = ..., serving: _Optional[bool] = ..., supported_level: _Optional[int] = ..., level_limit: _Optional[int] = ..., levels_behind: _Optional[_Iterable[str]] = ..., awaited_members: _Optional[_Iterable[str]] = ...) -> None: ...
