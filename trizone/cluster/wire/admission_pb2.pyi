from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class UsageReport(_message.Message):
    __slots__ = ("cluster_id", "node", "buckets", "partitions")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    BUCKETS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node: int
    buckets: _containers.RepeatedCompositeFieldContainer[BucketUsage]
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionUsage]
    def __init__(self, cluster_id: _Optional[str] = ..., node: _Optional[int] = ..., buckets: _Optional[_Iterable[_Union[BucketUsage, _Mapping]]] = ..., partitions: _Optional[_Iterable[_Union[PartitionUsage, _Mapping]]] = ...) -> None: ...

class BucketUsage(_message.Message):
    __slots__ = ("name", "rate", "burst_seconds", "consumed", "refused", "balance")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    BURST_SECONDS_FIELD_NUMBER: _ClassVar[int]
    CONSUMED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    BALANCE_FIELD_NUMBER: _ClassVar[int]
    name: str
    rate: float
    burst_seconds: float
    consumed: float
    refused: float
    balance: float
    def __init__(self, name: _Optional[str] = ..., rate: _Optional[float] = ..., burst_seconds: _Optional[float] = ..., consumed: _Optional[float] = ..., refused: _Optional[float] = ..., balance: _Optional[float] = ...) -> None: ...

class PartitionUsage(_message.Message):
    __slots__ = ("partition", "table", "read", "write", "throttled")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_FIELD_NUMBER: _ClassVar[int]
    partition: int
    table: int
    read: Traffic
    write: Traffic
    throttled: Samples
    def __init__(self, partition: _Optional[int] = ..., table: _Optional[int] = ..., read: _Optional[_Union[Traffic, _Mapping]] = ..., write: _Optional[_Union[Traffic, _Mapping]] = ..., throttled: _Optional[_Union[Samples, _Mapping]] = ...) -> None: ...

class Traffic(_message.Message):
    __slots__ = ("consumed", "refused", "refused_here", "samples")
    CONSUMED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_HERE_FIELD_NUMBER: _ClassVar[int]
    SAMPLES_FIELD_NUMBER: _ClassVar[int]
    consumed: float
    refused: float
    refused_here: float
    samples: Samples
    def __init__(self, consumed: _Optional[float] = ..., refused: _Optional[float] = ..., refused_here: _Optional[float] = ..., samples: _Optional[_Union[Samples, _Mapping]] = ...) -> None: ...

class Samples(_message.Message):
    __slots__ = ("keys", "weights")
    KEYS_FIELD_NUMBER: _ClassVar[int]
    WEIGHTS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    weights: _containers.RepeatedScalarFieldContainer[float]
    def __init__(self, keys: _Optional[_Iterable[bytes]] = ..., weights: _Optional[_Iterable[float]] = ...) -> None: ...

class UsageReply(_message.Message):
    __slots__ = ("budgets", "not_leader", "leader")
    BUDGETS_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    budgets: _containers.RepeatedCompositeFieldContainer[Budget]
    not_leader: bool
    leader: str
    def __init__(self, budgets: _Optional[_Iterable[_Union[Budget, _Mapping]]] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ...) -> None: ...

class Budget(_message.Message):
    __slots__ = ("balance", "share")
    BALANCE_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    balance: float
    share: float
    def __init__(self, balance: _Optional[float] = ..., share: _Optional[float] = ...) -> None: ...

class HotKeysRequest(_message.Message):
    __slots__ = ("cluster_id", "table")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    TABLE_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    table: int
    def __init__(self, cluster_id: _Optional[str] = ..., table: _Optional[int] = ...) -> None: ...

class HotKeysReply(_message.Message):
    __slots__ = ("collections", "items", "throttled_collections", "throttled_items", "traffic", "not_leader", "leader", "consumed", "refused")
    COLLECTIONS_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_COLLECTIONS_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_ITEMS_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    NOT_LEADER_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    CONSUMED_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    collections: Samples
    items: Samples
    throttled_collections: Samples
    throttled_items: Samples
    traffic: float
    not_leader: bool
    leader: str
    consumed: _containers.RepeatedCompositeFieldContainer[UnitRates]
    refused: _containers.RepeatedCompositeFieldContainer[UnitRates]
    def __init__(self, collections: _Optional[_Union[Samples, _Mapping]] = ..., items: _Optional[_Union[Samples, _Mapping]] = ..., throttled_collections: _Optional[_Union[Samples, _Mapping]] = ..., throttled_items: _Optional[_Union[Samples, _Mapping]] = ..., traffic: _Optional[float] = ..., not_leader: _Optional[bool] = ..., leader: _Optional[str] = ..., consumed: _Optional[_Iterable[_Union[UnitRates, _Mapping]]] = ..., refused: _Optional[_Iterable[_Union[UnitRates, _Mapping]]] = ...) -> None: ...

class UnitRates(_message.Message):
    __slots__ = ("read", "write")
    READ_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    read: float
    write: float
    def __init__(self, read: _Optional[float] = ..., write: _Optional[float] = ...) -> None: ...
