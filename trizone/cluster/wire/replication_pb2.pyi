from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PeerFrame(_message.Message):
    __slots__ = ("cluster_id", "from_node", "to_node", "from_incarnation", "to_incarnation", "short_of_space", "vitals", "has_clients", "stamp", "appends", "appended", "votes", "beat", "beat_reply", "roll_call", "blamed", "confirm", "confirm_reply", "partners")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    FROM_INCARNATION_FIELD_NUMBER: _ClassVar[int]
    TO_INCARNATION_FIELD_NUMBER: _ClassVar[int]
    SHORT_OF_SPACE_FIELD_NUMBER: _ClassVar[int]
    VITALS_FIELD_NUMBER: _ClassVar[int]
    HAS_CLIENTS_FIELD_NUMBER: _ClassVar[int]
    STAMP_FIELD_NUMBER: _ClassVar[int]
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    VOTES_FIELD_NUMBER: _ClassVar[int]
    BEAT_FIELD_NUMBER: _ClassVar[int]
    BEAT_REPLY_FIELD_NUMBER: _ClassVar[int]
    ROLL_CALL_FIELD_NUMBER: _ClassVar[int]
    BLAMED_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_REPLY_FIELD_NUMBER: _ClassVar[int]
    PARTNERS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    from_node: int
    to_node: int
    from_incarnation: int
    to_incarnation: int
    short_of_space: bool
    vitals: Vitals
    has_clients: bool
    stamp: bytes
    appends: AppendBatch
    appended: AppendBatchReply
    votes: Votes
    beat: Beat
    beat_reply: BeatReply
    roll_call: bool
    blamed: Blamed
    confirm: Confirm
    confirm_reply: Confirm
    partners: Partners
    def __init__(self, cluster_id: _Optional[str] = ..., from_node: _Optional[int] = ..., to_node: _Optional[int] = ..., from_incarnation: _Optional[int] = ..., to_incarnation: _Optional[int] = ..., short_of_space: _Optional[bool] = ..., vitals: _Optional[_Union[Vitals, _Mapping]] = ..., has_clients: _Optional[bool] = ..., stamp: _Optional[bytes] = ..., appends: _Optional[_Union[AppendBatch, _Mapping]] = ..., appended: _Optional[_Union[AppendBatchReply, _Mapping]] = ..., votes: _Optional[_Union[Votes, _Mapping]] = ..., beat: _Optional[_Union[Beat, _Mapping]] = ..., beat_reply: _Optional[_Union[BeatReply, _Mapping]] = ..., roll_call: _Optional[bool] = ..., blamed: _Optional[_Union[Blamed, _Mapping]] = ..., confirm: _Optional[_Union[Confirm, _Mapping]] = ..., confirm_reply: _Optional[_Union[Confirm, _Mapping]] = ..., partners: _Optional[_Union[Partners, _Mapping]] = ...) -> None: ...

class Partners(_message.Message):
    __slots__ = ("partitions", "out")
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    OUT_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedScalarFieldContainer[int]
    out: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, partitions: _Optional[_Iterable[int]] = ..., out: _Optional[_Iterable[int]] = ...) -> None: ...

class Blamed(_message.Message):
    __slots__ = ("tables",)
    TABLES_FIELD_NUMBER: _ClassVar[int]
    tables: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, tables: _Optional[_Iterable[int]] = ...) -> None: ...

class Vitals(_message.Message):
    __slots__ = ("disk_s", "round_trip_s", "late_share", "asks", "outlier_s", "impairment", "transfer_s", "unusable")
    DISK_S_FIELD_NUMBER: _ClassVar[int]
    ROUND_TRIP_S_FIELD_NUMBER: _ClassVar[int]
    LATE_SHARE_FIELD_NUMBER: _ClassVar[int]
    ASKS_FIELD_NUMBER: _ClassVar[int]
    OUTLIER_S_FIELD_NUMBER: _ClassVar[int]
    IMPAIRMENT_FIELD_NUMBER: _ClassVar[int]
    TRANSFER_S_FIELD_NUMBER: _ClassVar[int]
    UNUSABLE_FIELD_NUMBER: _ClassVar[int]
    disk_s: float
    round_trip_s: float
    late_share: float
    asks: bool
    outlier_s: float
    impairment: str
    transfer_s: float
    unusable: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, disk_s: _Optional[float] = ..., round_trip_s: _Optional[float] = ..., late_share: _Optional[float] = ..., asks: _Optional[bool] = ..., outlier_s: _Optional[float] = ..., impairment: _Optional[str] = ..., transfer_s: _Optional[float] = ..., unusable: _Optional[_Iterable[int]] = ...) -> None: ...

class AppendBatch(_message.Message):
    __slots__ = ("sequence", "appends")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    appends: _containers.RepeatedCompositeFieldContainer[Append]
    def __init__(self, sequence: _Optional[int] = ..., appends: _Optional[_Iterable[_Union[Append, _Mapping]]] = ...) -> None: ...

class Append(_message.Message):
    __slots__ = ("partition", "from_replica", "to_replica", "epoch", "previous_position", "previous_epoch", "commit", "entries", "lowest", "membership", "held", "lacked", "lacked_by_live")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_REPLICA_FIELD_NUMBER: _ClassVar[int]
    TO_REPLICA_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_POSITION_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_EPOCH_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LOWEST_FIELD_NUMBER: _ClassVar[int]
    MEMBERSHIP_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    LACKED_FIELD_NUMBER: _ClassVar[int]
    LACKED_BY_LIVE_FIELD_NUMBER: _ClassVar[int]
    partition: int
    from_replica: int
    to_replica: int
    epoch: int
    previous_position: int
    previous_epoch: int
    commit: int
    entries: bytes
    lowest: bool
    membership: bytes
    held: int
    lacked: int
    lacked_by_live: int
    def __init__(self, partition: _Optional[int] = ..., from_replica: _Optional[int] = ..., to_replica: _Optional[int] = ..., epoch: _Optional[int] = ..., previous_position: _Optional[int] = ..., previous_epoch: _Optional[int] = ..., commit: _Optional[int] = ..., entries: _Optional[bytes] = ..., lowest: _Optional[bool] = ..., membership: _Optional[bytes] = ..., held: _Optional[int] = ..., lacked: _Optional[int] = ..., lacked_by_live: _Optional[int] = ...) -> None: ...

class SnapshotRequest(_message.Message):
    __slots__ = ("cluster_id", "from_node", "to_node", "partition", "position", "manifest", "chunk", "commit", "commit_epoch", "damaged", "epoch", "only_if_serving", "pieces", "file", "advances", "gives_up", "has_alternative", "wants_verdict")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    COMMIT_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    ONLY_IF_SERVING_FIELD_NUMBER: _ClassVar[int]
    PIECES_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    ADVANCES_FIELD_NUMBER: _ClassVar[int]
    GIVES_UP_FIELD_NUMBER: _ClassVar[int]
    HAS_ALTERNATIVE_FIELD_NUMBER: _ClassVar[int]
    WANTS_VERDICT_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    from_node: int
    to_node: int
    partition: int
    position: int
    manifest: bytes
    chunk: int
    commit: int
    commit_epoch: int
    damaged: bool
    epoch: int
    only_if_serving: bool
    pieces: int
    file: int
    advances: bool
    gives_up: bool
    has_alternative: bool
    wants_verdict: bool
    def __init__(self, cluster_id: _Optional[str] = ..., from_node: _Optional[int] = ..., to_node: _Optional[int] = ..., partition: _Optional[int] = ..., position: _Optional[int] = ..., manifest: _Optional[bytes] = ..., chunk: _Optional[int] = ..., commit: _Optional[int] = ..., commit_epoch: _Optional[int] = ..., damaged: _Optional[bool] = ..., epoch: _Optional[int] = ..., only_if_serving: _Optional[bool] = ..., pieces: _Optional[int] = ..., file: _Optional[int] = ..., advances: _Optional[bool] = ..., gives_up: _Optional[bool] = ..., has_alternative: _Optional[bool] = ..., wants_verdict: _Optional[bool] = ...) -> None: ...

class SnapshotReply(_message.Message):
    __slots__ = ("state", "manifest", "chunk", "data", "busy", "file", "pieces", "hurries", "used_bytes", "is_rate_limited", "verdict", "verified_bytes", "is_reluctant")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        NONE: _ClassVar[SnapshotReply.State]
        PREPARING: _ClassVar[SnapshotReply.State]
        CHUNK: _ClassVar[SnapshotReply.State]
        PACED: _ClassVar[SnapshotReply.State]
    NONE: SnapshotReply.State
    PREPARING: SnapshotReply.State
    CHUNK: SnapshotReply.State
    PACED: SnapshotReply.State
    class Verdict(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        UNKNOWN: _ClassVar[SnapshotReply.Verdict]
        PENDING: _ClassVar[SnapshotReply.Verdict]
        INTACT: _ClassVar[SnapshotReply.Verdict]
        DOUBTED: _ClassVar[SnapshotReply.Verdict]
    UNKNOWN: SnapshotReply.Verdict
    PENDING: SnapshotReply.Verdict
    INTACT: SnapshotReply.Verdict
    DOUBTED: SnapshotReply.Verdict
    STATE_FIELD_NUMBER: _ClassVar[int]
    MANIFEST_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    BUSY_FIELD_NUMBER: _ClassVar[int]
    FILE_FIELD_NUMBER: _ClassVar[int]
    PIECES_FIELD_NUMBER: _ClassVar[int]
    HURRIES_FIELD_NUMBER: _ClassVar[int]
    USED_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_RATE_LIMITED_FIELD_NUMBER: _ClassVar[int]
    VERDICT_FIELD_NUMBER: _ClassVar[int]
    VERIFIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    IS_RELUCTANT_FIELD_NUMBER: _ClassVar[int]
    state: SnapshotReply.State
    manifest: bytes
    chunk: int
    data: bytes
    busy: bool
    file: int
    pieces: _containers.RepeatedScalarFieldContainer[bytes]
    hurries: bool
    used_bytes: int
    is_rate_limited: bool
    verdict: SnapshotReply.Verdict
    verified_bytes: int
    is_reluctant: bool
    def __init__(self, state: _Optional[_Union[SnapshotReply.State, str]] = ..., manifest: _Optional[bytes] = ..., chunk: _Optional[int] = ..., data: _Optional[bytes] = ..., busy: _Optional[bool] = ..., file: _Optional[int] = ..., pieces: _Optional[_Iterable[bytes]] = ..., hurries: _Optional[bool] = ..., used_bytes: _Optional[int] = ..., is_rate_limited: _Optional[bool] = ..., verdict: _Optional[_Union[SnapshotReply.Verdict, str]] = ..., verified_bytes: _Optional[int] = ..., is_reluctant: _Optional[bool] = ...) -> None: ...

class SumsRequest(_message.Message):
    __slots__ = ("cluster_id", "from_node", "to_node", "replicas")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    from_node: int
    to_node: int
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaSums]
    def __init__(self, cluster_id: _Optional[str] = ..., from_node: _Optional[int] = ..., to_node: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[ReplicaSums, _Mapping]]] = ...) -> None: ...

class SumsReply(_message.Message):
    __slots__ = ("replicas",)
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaSums]
    def __init__(self, replicas: _Optional[_Iterable[_Union[ReplicaSums, _Mapping]]] = ...) -> None: ...

class ReplicaSums(_message.Message):
    __slots__ = ("partition", "replica", "positions", "sums", "differs")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    SUMS_FIELD_NUMBER: _ClassVar[int]
    DIFFERS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    replica: int
    positions: _containers.RepeatedScalarFieldContainer[int]
    sums: bytes
    differs: bool
    def __init__(self, partition: _Optional[int] = ..., replica: _Optional[int] = ..., positions: _Optional[_Iterable[int]] = ..., sums: _Optional[bytes] = ..., differs: _Optional[bool] = ...) -> None: ...

class AppendBatchReply(_message.Message):
    __slots__ = ("sequence", "appended", "stateless")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    STATELESS_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    appended: _containers.RepeatedCompositeFieldContainer[Appended]
    stateless: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, sequence: _Optional[int] = ..., appended: _Optional[_Iterable[_Union[Appended, _Mapping]]] = ..., stateless: _Optional[_Iterable[int]] = ...) -> None: ...

class Appended(_message.Message):
    __slots__ = ("partition", "from_replica", "to_replica", "epoch", "accepted", "match", "hint_epoch")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_REPLICA_FIELD_NUMBER: _ClassVar[int]
    TO_REPLICA_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    MATCH_FIELD_NUMBER: _ClassVar[int]
    HINT_EPOCH_FIELD_NUMBER: _ClassVar[int]
    partition: int
    from_replica: int
    to_replica: int
    epoch: int
    accepted: bool
    match: int
    hint_epoch: int
    def __init__(self, partition: _Optional[int] = ..., from_replica: _Optional[int] = ..., to_replica: _Optional[int] = ..., epoch: _Optional[int] = ..., accepted: _Optional[bool] = ..., match: _Optional[int] = ..., hint_epoch: _Optional[int] = ...) -> None: ...

class Votes(_message.Message):
    __slots__ = ("requests", "replies", "hand_overs")
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    REPLIES_FIELD_NUMBER: _ClassVar[int]
    HAND_OVERS_FIELD_NUMBER: _ClassVar[int]
    requests: _containers.RepeatedCompositeFieldContainer[VoteRequest]
    replies: _containers.RepeatedCompositeFieldContainer[VoteReply]
    hand_overs: _containers.RepeatedCompositeFieldContainer[HandOver]
    def __init__(self, requests: _Optional[_Iterable[_Union[VoteRequest, _Mapping]]] = ..., replies: _Optional[_Iterable[_Union[VoteReply, _Mapping]]] = ..., hand_overs: _Optional[_Iterable[_Union[HandOver, _Mapping]]] = ...) -> None: ...

class VoteRequest(_message.Message):
    __slots__ = ("partition", "from_replica", "to_replica", "epoch", "last_position", "last_epoch", "pre", "ordered", "voter_is_out")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_REPLICA_FIELD_NUMBER: _ClassVar[int]
    TO_REPLICA_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    LAST_POSITION_FIELD_NUMBER: _ClassVar[int]
    LAST_EPOCH_FIELD_NUMBER: _ClassVar[int]
    PRE_FIELD_NUMBER: _ClassVar[int]
    ORDERED_FIELD_NUMBER: _ClassVar[int]
    VOTER_IS_OUT_FIELD_NUMBER: _ClassVar[int]
    partition: int
    from_replica: int
    to_replica: int
    epoch: int
    last_position: int
    last_epoch: int
    pre: bool
    ordered: bool
    voter_is_out: bool
    def __init__(self, partition: _Optional[int] = ..., from_replica: _Optional[int] = ..., to_replica: _Optional[int] = ..., epoch: _Optional[int] = ..., last_position: _Optional[int] = ..., last_epoch: _Optional[int] = ..., pre: _Optional[bool] = ..., ordered: _Optional[bool] = ..., voter_is_out: _Optional[bool] = ...) -> None: ...

class VoteReply(_message.Message):
    __slots__ = ("partition", "from_replica", "to_replica", "epoch", "granted", "pre", "lease_left_us", "doubtful", "free_of_leases")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_REPLICA_FIELD_NUMBER: _ClassVar[int]
    TO_REPLICA_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    GRANTED_FIELD_NUMBER: _ClassVar[int]
    PRE_FIELD_NUMBER: _ClassVar[int]
    LEASE_LEFT_US_FIELD_NUMBER: _ClassVar[int]
    DOUBTFUL_FIELD_NUMBER: _ClassVar[int]
    FREE_OF_LEASES_FIELD_NUMBER: _ClassVar[int]
    partition: int
    from_replica: int
    to_replica: int
    epoch: int
    granted: bool
    pre: bool
    lease_left_us: int
    doubtful: bool
    free_of_leases: bool
    def __init__(self, partition: _Optional[int] = ..., from_replica: _Optional[int] = ..., to_replica: _Optional[int] = ..., epoch: _Optional[int] = ..., granted: _Optional[bool] = ..., pre: _Optional[bool] = ..., lease_left_us: _Optional[int] = ..., doubtful: _Optional[bool] = ..., free_of_leases: _Optional[bool] = ...) -> None: ...

class HandOver(_message.Message):
    __slots__ = ("partition", "from_replica", "to_replica", "epoch")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_REPLICA_FIELD_NUMBER: _ClassVar[int]
    TO_REPLICA_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    partition: int
    from_replica: int
    to_replica: int
    epoch: int
    def __init__(self, partition: _Optional[int] = ..., from_replica: _Optional[int] = ..., to_replica: _Optional[int] = ..., epoch: _Optional[int] = ...) -> None: ...

class Beat(_message.Message):
    __slots__ = ("sequence", "enrolled", "commits", "clock")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    ENROLLED_FIELD_NUMBER: _ClassVar[int]
    COMMITS_FIELD_NUMBER: _ClassVar[int]
    CLOCK_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    enrolled: bytes
    commits: bytes
    clock: str
    def __init__(self, sequence: _Optional[int] = ..., enrolled: _Optional[bytes] = ..., commits: _Optional[bytes] = ..., clock: _Optional[str] = ...) -> None: ...

class BeatReply(_message.Message):
    __slots__ = ("sequence", "unfollowed", "has_spare_cpu", "lease", "catalog_epoch", "catalog_version", "shares_clock")
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    UNFOLLOWED_FIELD_NUMBER: _ClassVar[int]
    HAS_SPARE_CPU_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    CATALOG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    SHARES_CLOCK_FIELD_NUMBER: _ClassVar[int]
    sequence: int
    unfollowed: bytes
    has_spare_cpu: bool
    lease: float
    catalog_epoch: int
    catalog_version: int
    shares_clock: bool
    def __init__(self, sequence: _Optional[int] = ..., unfollowed: _Optional[bytes] = ..., has_spare_cpu: _Optional[bool] = ..., lease: _Optional[float] = ..., catalog_epoch: _Optional[int] = ..., catalog_version: _Optional[int] = ..., shares_clock: _Optional[bool] = ...) -> None: ...

class Confirm(_message.Message):
    __slots__ = ("ticket", "beat", "unfollowed")
    TICKET_FIELD_NUMBER: _ClassVar[int]
    BEAT_FIELD_NUMBER: _ClassVar[int]
    UNFOLLOWED_FIELD_NUMBER: _ClassVar[int]
    ticket: int
    beat: int
    unfollowed: bytes
    def __init__(self, ticket: _Optional[int] = ..., beat: _Optional[int] = ..., unfollowed: _Optional[bytes] = ...) -> None: ...

class SplitRequest(_message.Message):
    __slots__ = ("cluster_id", "to_node", "partition", "replica", "low", "high", "cut", "left", "right", "left_replica", "right_replica")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    TO_NODE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    LOW_FIELD_NUMBER: _ClassVar[int]
    HIGH_FIELD_NUMBER: _ClassVar[int]
    CUT_FIELD_NUMBER: _ClassVar[int]
    LEFT_FIELD_NUMBER: _ClassVar[int]
    RIGHT_FIELD_NUMBER: _ClassVar[int]
    LEFT_REPLICA_FIELD_NUMBER: _ClassVar[int]
    RIGHT_REPLICA_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    to_node: int
    partition: int
    replica: int
    low: bytes
    high: bytes
    cut: bytes
    left: int
    right: int
    left_replica: int
    right_replica: int
    def __init__(self, cluster_id: _Optional[str] = ..., to_node: _Optional[int] = ..., partition: _Optional[int] = ..., replica: _Optional[int] = ..., low: _Optional[bytes] = ..., high: _Optional[bytes] = ..., cut: _Optional[bytes] = ..., left: _Optional[int] = ..., right: _Optional[int] = ..., left_replica: _Optional[int] = ..., right_replica: _Optional[int] = ...) -> None: ...

class SplitReply(_message.Message):
    __slots__ = ("state", "copied_bytes", "obstacle")
    class State(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        ABSENT: _ClassVar[SplitReply.State]
        IDLE: _ClassVar[SplitReply.State]
        BLOCKED: _ClassVar[SplitReply.State]
        COPYING: _ClassVar[SplitReply.State]
        READY: _ClassVar[SplitReply.State]
        SEALED: _ClassVar[SplitReply.State]
        NEEDS_ENTRY: _ClassVar[SplitReply.State]
        RELEASED: _ClassVar[SplitReply.State]
    ABSENT: SplitReply.State
    IDLE: SplitReply.State
    BLOCKED: SplitReply.State
    COPYING: SplitReply.State
    READY: SplitReply.State
    SEALED: SplitReply.State
    NEEDS_ENTRY: SplitReply.State
    RELEASED: SplitReply.State
    STATE_FIELD_NUMBER: _ClassVar[int]
    COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    state: SplitReply.State
    copied_bytes: int
    obstacle: str
    def __init__(self, state: _Optional[_Union[SplitReply.State, str]] = ..., copied_bytes: _Optional[int] = ..., obstacle: _Optional[str] = ...) -> None: ...
