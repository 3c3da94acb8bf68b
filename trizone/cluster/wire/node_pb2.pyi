from trizone.cluster.wire import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Report(_message.Message):
    __slots__ = ("cluster_id", "node", "incarnation", "catalog_epoch", "catalog_version", "pid", "disk_free", "trash_bytes", "disk_size", "disk_reserve", "disk_id", "short_of_space", "encrypted", "has_key_service", "key_hiding", "replicas", "dropped_replicas", "heard_nodes", "unchanged", "partial", "gone", "cpu_busy", "cpu_spare", "supported_level", "resumes", "stamp", "clocks", "impairment", "broken_links", "history", "branch", "refusals", "leader_run", "expiring_certificates", "copies", "room", "needs_mincore", "is_region_starting", "copy")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    CATALOG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    PID_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_FIELD_NUMBER: _ClassVar[int]
    TRASH_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_SIZE_FIELD_NUMBER: _ClassVar[int]
    DISK_RESERVE_FIELD_NUMBER: _ClassVar[int]
    DISK_ID_FIELD_NUMBER: _ClassVar[int]
    SHORT_OF_SPACE_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    HAS_KEY_SERVICE_FIELD_NUMBER: _ClassVar[int]
    KEY_HIDING_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_REPLICAS_FIELD_NUMBER: _ClassVar[int]
    HEARD_NODES_FIELD_NUMBER: _ClassVar[int]
    UNCHANGED_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    GONE_FIELD_NUMBER: _ClassVar[int]
    CPU_BUSY_FIELD_NUMBER: _ClassVar[int]
    CPU_SPARE_FIELD_NUMBER: _ClassVar[int]
    SUPPORTED_LEVEL_FIELD_NUMBER: _ClassVar[int]
    RESUMES_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    CLOCKS_FIELD_NUMBER: _ClassVar[int]
    IMPAIRMENT_FIELD_NUMBER: _ClassVar[int]
    BROKEN_LINKS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    BRANCH_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    LEADER_RUN_FIELD_NUMBER: _ClassVar[int]
    EXPIRING_CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    ROOM_FIELD_NUMBER: _ClassVar[int]
    NEEDS_MINCORE_FIELD_NUMBER: _ClassVar[int]
    IS_REGION_STARTING_FIELD_NUMBER: _ClassVar[int]
    COPY_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node: _common_pb2.NodeRecord
    incarnation: int
    catalog_epoch: int
    catalog_version: int
    pid: int
    disk_free: int
    trash_bytes: int
    disk_size: int
    disk_reserve: int
    disk_id: str
    short_of_space: bool
    encrypted: bool
    has_key_service: bool
    key_hiding: str
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaReport]
    dropped_replicas: _containers.RepeatedScalarFieldContainer[int]
    heard_nodes: _containers.RepeatedScalarFieldContainer[int]
    unchanged: bool
    partial: bool
    gone: _containers.RepeatedScalarFieldContainer[int]
    cpu_busy: float
    cpu_spare: float
    supported_level: int
    resumes: bool
    stamp: bytes
    clocks: _containers.RepeatedCompositeFieldContainer[ClockState]
    impairment: ImpairmentReport
    broken_links: _containers.RepeatedCompositeFieldContainer[BrokenLink]
    history: str
    branch: int
    refusals: _containers.RepeatedScalarFieldContainer[str]
    leader_run: int
    expiring_certificates: _containers.RepeatedCompositeFieldContainer[_common_pb2.ExpiringCertificate]
    copies: _containers.RepeatedCompositeFieldContainer[CopyReport]
    room: RoomReport
    needs_mincore: bool
    is_region_starting: bool
    copy: str
    def __init__(self, cluster_id: _Optional[str] = ..., node: _Optional[_Union[_common_pb2.NodeRecord, _Mapping]] = ..., incarnation: _Optional[int] = ..., catalog_epoch: _Optional[int] = ..., catalog_version: _Optional[int] = ..., pid: _Optional[int] = ..., disk_free: _Optional[int] = ..., trash_bytes: _Optional[int] = ..., disk_size: _Optional[int] = ..., disk_reserve: _Optional[int] = ..., disk_id: _Optional[str] = ..., short_of_space: _Optional[bool] = ..., encrypted: _Optional[bool] = ..., has_key_service: _Optional[bool] = ..., key_hiding: _Optional[str] = ..., replicas: _Optional[_Iterable[_Union[ReplicaReport, _Mapping]]] = ..., dropped_replicas: _Optional[_Iterable[int]] = ..., heard_nodes: _Optional[_Iterable[int]] = ..., unchanged: _Optional[bool] = ..., partial: _Optional[bool] = ..., gone: _Optional[_Iterable[int]] = ..., cpu_busy: _Optional[float] = ..., cpu_spare: _Optional[float] = ..., supported_level: _Optional[int] = ..., resumes: _Optional[bool] = ..., stamp: _Optional[bytes] = ..., clocks: _Optional[_Iterable[_Union[ClockState, _Mapping]]] = ..., impairment: _Optional[_Union[ImpairmentReport, _Mapping]] = ..., broken_links: _Optional[_Iterable[_Union[BrokenLink, _Mapping]]] = ..., history: _Optional[str] = ..., branch: _Optional[int] = ..., refusals: _Optional[_Iterable[str]] = ..., leader_run: _Optional[int] = ..., expiring_certificates: _Optional[_Iterable[_Union[_common_pb2.ExpiringCertificate, _Mapping]]] = ..., copies: _Optional[_Iterable[_Union[CopyReport, _Mapping]]] = ..., room: _Optional[_Union[RoomReport, _Mapping]] = ..., needs_mincore: _Optional[bool] = ..., is_region_starting: _Optional[bool] = ..., copy: _Optional[str] = ...) -> None: ...

class RoomReport(_message.Message):
    __slots__ = ("needed_bytes", "is_enforced", "blamed")
    NEEDED_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_ENFORCED_FIELD_NUMBER: _ClassVar[int]
    BLAMED_FIELD_NUMBER: _ClassVar[int]
    needed_bytes: int
    is_enforced: bool
    blamed: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, needed_bytes: _Optional[int] = ..., is_enforced: _Optional[bool] = ..., blamed: _Optional[_Iterable[int]] = ...) -> None: ...

class CopyReport(_message.Message):
    __slots__ = ("partition", "received_bytes", "total_bytes", "bytes_per_second", "idle_s")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_BYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BYTES_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    IDLE_S_FIELD_NUMBER: _ClassVar[int]
    partition: int
    received_bytes: int
    total_bytes: int
    bytes_per_second: int
    idle_s: int
    def __init__(self, partition: _Optional[int] = ..., received_bytes: _Optional[int] = ..., total_bytes: _Optional[int] = ..., bytes_per_second: _Optional[int] = ..., idle_s: _Optional[int] = ...) -> None: ...

class ImpairmentReport(_message.Message):
    __slots__ = ("reason", "detail", "hung_s", "probation_s", "symptom", "shortage", "shortage_detail")
    REASON_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    HUNG_S_FIELD_NUMBER: _ClassVar[int]
    PROBATION_S_FIELD_NUMBER: _ClassVar[int]
    SYMPTOM_FIELD_NUMBER: _ClassVar[int]
    SHORTAGE_FIELD_NUMBER: _ClassVar[int]
    SHORTAGE_DETAIL_FIELD_NUMBER: _ClassVar[int]
    reason: str
    detail: str
    hung_s: int
    probation_s: int
    symptom: str
    shortage: str
    shortage_detail: str
    def __init__(self, reason: _Optional[str] = ..., detail: _Optional[str] = ..., hung_s: _Optional[int] = ..., probation_s: _Optional[int] = ..., symptom: _Optional[str] = ..., shortage: _Optional[str] = ..., shortage_detail: _Optional[str] = ...) -> None: ...

class BrokenLink(_message.Message):
    __slots__ = ("source", "node", "is_relayed", "fault", "auto_admin", "target")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    IS_RELAYED_FIELD_NUMBER: _ClassVar[int]
    FAULT_FIELD_NUMBER: _ClassVar[int]
    AUTO_ADMIN_FIELD_NUMBER: _ClassVar[int]
    TARGET_FIELD_NUMBER: _ClassVar[int]
    source: str
    node: int
    is_relayed: bool
    fault: str
    auto_admin: str
    target: str
    def __init__(self, source: _Optional[str] = ..., node: _Optional[int] = ..., is_relayed: _Optional[bool] = ..., fault: _Optional[str] = ..., auto_admin: _Optional[str] = ..., target: _Optional[str] = ...) -> None: ...

class ClockState(_message.Message):
    __slots__ = ("cluster_id", "process", "node", "calendar", "held_time", "offset_s", "is_agreed", "waiting_s", "age_s")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    CALENDAR_FIELD_NUMBER: _ClassVar[int]
    HELD_TIME_FIELD_NUMBER: _ClassVar[int]
    OFFSET_S_FIELD_NUMBER: _ClassVar[int]
    IS_AGREED_FIELD_NUMBER: _ClassVar[int]
    WAITING_S_FIELD_NUMBER: _ClassVar[int]
    AGE_S_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    process: str
    node: int
    calendar: float
    held_time: float
    offset_s: float
    is_agreed: bool
    waiting_s: float
    age_s: float
    def __init__(self, cluster_id: _Optional[str] = ..., process: _Optional[str] = ..., node: _Optional[int] = ..., calendar: _Optional[float] = ..., held_time: _Optional[float] = ..., offset_s: _Optional[float] = ..., is_agreed: _Optional[bool] = ..., waiting_s: _Optional[float] = ..., age_s: _Optional[float] = ...) -> None: ...

class RollCall(_message.Message):
    __slots__ = ("cluster_id", "node", "stamp", "name", "failure", "others", "is_waiting", "replaced")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    IS_WAITING_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node: int
    stamp: bytes
    name: str
    failure: str
    others: _containers.RepeatedScalarFieldContainer[str]
    is_waiting: bool
    replaced: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, cluster_id: _Optional[str] = ..., node: _Optional[int] = ..., stamp: _Optional[bytes] = ..., name: _Optional[str] = ..., failure: _Optional[str] = ..., others: _Optional[_Iterable[str]] = ..., is_waiting: _Optional[bool] = ..., replaced: _Optional[_Iterable[int]] = ...) -> None: ...

class JobProgress(_message.Message):
    __slots__ = ("job", "done", "total", "finished", "checkpoint")
    JOB_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_FIELD_NUMBER: _ClassVar[int]
    job: str
    done: int
    total: int
    finished: bool
    checkpoint: bytes
    def __init__(self, job: _Optional[str] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., finished: _Optional[bool] = ..., checkpoint: _Optional[bytes] = ...) -> None: ...

class SplitMember(_message.Message):
    __slots__ = ("node", "left", "right", "log_only")
    NODE_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    RIGHT_FIELD_NUMBER: _ClassVar[int]
    LOG_ONLY_FIELD_NUMBER: _ClassVar[int]
    node: int
    left: int
    right: int
    log_only: bool
    def __init__(self, node: _Optional[int] = ..., left: _Optional[int] = ..., right: _Optional[int] = ..., log_only: _Optional[bool] = ...) -> None: ...

class SplitReport(_message.Message):
    __slots__ = ("split", "done", "total", "obstacle", "impossible", "sealed_at", "members", "retirable")
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    IMPOSSIBLE_FIELD_NUMBER: _ClassVar[int]
    SEALED_AT_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    RETIRABLE_FIELD_NUMBER: _ClassVar[int]
    split: _common_pb2.Split
    done: int
    total: int
    obstacle: str
    impossible: bool
    sealed_at: int
    members: _containers.RepeatedCompositeFieldContainer[SplitMember]
    retirable: bool
    def __init__(self, split: _Optional[_Union[_common_pb2.Split, _Mapping]] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., obstacle: _Optional[str] = ..., impossible: _Optional[bool] = ..., sealed_at: _Optional[int] = ..., members: _Optional[_Iterable[_Union[SplitMember, _Mapping]]] = ..., retirable: _Optional[bool] = ...) -> None: ...

class ReplicaReport(_message.Message):
    __slots__ = ("partition", "replica", "role", "epoch", "leader_replica", "position", "applied", "items", "size", "serving", "filled_indexes", "jobs", "membership_version", "voters", "old_voters", "learners", "lacks_state", "log_only", "locked", "split", "trouble", "trouble_detail", "last_epoch", "pending_membership", "has_own_state", "prepared", "newer_keys", "awaited_nodes", "errors", "has_no_records")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    LEADER_REPLICA_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    SERVING_FIELD_NUMBER: _ClassVar[int]
    FILLED_INDEXES_FIELD_NUMBER: _ClassVar[int]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_VERSION_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    OLD_VOTERS_FIELD_NUMBER: _ClassVar[int]
    LEARNERS_FIELD_NUMBER: _ClassVar[int]
    LACKS_STATE_FIELD_NUMBER: _ClassVar[int]
    LOG_ONLY_FIELD_NUMBER: _ClassVar[int]
    LOCKED_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    TROUBLE_FIELD_NUMBER: _ClassVar[int]
    TROUBLE_DETAIL_FIELD_NUMBER: _ClassVar[int]
    LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PENDING_MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    HAS_OWN_STATE_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    NEWER_KEYS_FIELD_NUMBER: _ClassVar[int]
    AWAITED_NODES_FIELD_NUMBER: _ClassVar[int]
    ERRORS_FIELD_NUMBER: _ClassVar[int]
    HAS_NO_RECORDS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    replica: int
    role: str
    epoch: int
    leader_replica: int
    position: int
    applied: int
    items: int
    size: int
    serving: bool
    filled_indexes: _containers.RepeatedScalarFieldContainer[int]
    jobs: _containers.RepeatedCompositeFieldContainer[JobProgress]
    membership_version: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    old_voters: _containers.RepeatedScalarFieldContainer[int]
    learners: _containers.RepeatedScalarFieldContainer[int]
    lacks_state: bool
    log_only: bool
    locked: bool
    split: SplitReport
    trouble: str
    trouble_detail: str
    last_epoch: int
    pending_membership: bytes
    has_own_state: bool
    prepared: int
    newer_keys: bytes
    awaited_nodes: _containers.RepeatedScalarFieldContainer[int]
    errors: _containers.RepeatedCompositeFieldContainer[ReplicaError]
    has_no_records: bool
    def __init__(self, partition: _Optional[int] = ..., replica: _Optional[int] = ..., role: _Optional[str] = ..., epoch: _Optional[int] = ..., leader_replica: _Optional[int] = ..., position: _Optional[int] = ..., applied: _Optional[int] = ..., items: _Optional[int] = ..., size: _Optional[int] = ..., serving: _Optional[bool] = ..., filled_indexes: _Optional[_Iterable[int]] = ..., jobs: _Optional[_Iterable[_Union[JobProgress, _Mapping]]] = ..., membership_version: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., old_voters: _Optional[_Iterable[int]] = ..., learners: _Optional[_Iterable[int]] = ..., lacks_state: _Optional[bool] = ..., log_only: _Optional[bool] = ..., locked: _Optional[bool] = ..., split: _Optional[_Union[SplitReport, _Mapping]] = ..., trouble: _Optional[str] = ..., trouble_detail: _Optional[str] = ..., last_epoch: _Optional[int] = ..., pending_membership: _Optional[bytes] = ..., has_own_state: _Optional[bool] = ..., prepared: _Optional[int] = ..., newer_keys: _Optional[bytes] = ..., awaited_nodes: _Optional[_Iterable[int]] = ..., errors: _Optional[_Iterable[_Union[ReplicaError, _Mapping]]] = ..., has_no_records: _Optional[bool] = ...) -> None: ...

class ReplicaError(_message.Message):
    __slots__ = ("work", "position", "type", "halts")
    WORK_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    HALTS_FIELD_NUMBER: _ClassVar[int]
    work: str
    position: int
    type: str
    halts: bool
    def __init__(self, work: _Optional[str] = ..., position: _Optional[int] = ..., type: _Optional[str] = ..., halts: _Optional[bool] = ...) -> None: ...

class CatalogRequest(_message.Message):
    __slots__ = ("cluster_id", "epoch", "version")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    epoch: int
    version: int
    def __init__(self, cluster_id: _Optional[str] = ..., epoch: _Optional[int] = ..., version: _Optional[int] = ...) -> None: ...

class VerifyRequest(_message.Message):
    __slots__ = ("cluster_id", "partition")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    partition: int
    def __init__(self, cluster_id: _Optional[str] = ..., partition: _Optional[int] = ...) -> None: ...

class VerifyReply(_message.Message):
    __slots__ = ("has_ended",)
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    has_ended: bool
    def __init__(self, has_ended: _Optional[bool] = ...) -> None: ...

class AcceptLossRequest(_message.Message):
    __slots__ = ("cluster_id", "partitions", "nodes", "members")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    partitions: _containers.RepeatedScalarFieldContainer[int]
    nodes: _containers.RepeatedScalarFieldContainer[int]
    members: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cluster_id: _Optional[str] = ..., partitions: _Optional[_Iterable[int]] = ..., nodes: _Optional[_Iterable[int]] = ..., members: _Optional[_Iterable[str]] = ...) -> None: ...

class AcceptLossReply(_message.Message):
    __slots__ = ("error_message",)
    ERROR_MESSAGE_FIELD_NUMBER: _ClassVar[int]
    error_message: str
    def __init__(self, error_message: _Optional[str] = ...) -> None: ...
