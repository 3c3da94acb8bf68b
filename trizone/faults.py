"""Injects faults, such as throttling or a crashed node, into a `trizone.Cluster` or a running cluster.

Get a `Faults` from `Cluster.faults` or the fixture `trizone_faults`, or make one for an endpoint. Most of its methods
set a fault and return a `FaultHandle`, which ends the fault when it is used in a `with` block. See
docs/using/faults.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any, Literal

from trizone.cluster.faults.arguments import FaultError, RequestScope
from trizone.toolkit.client.fault_client import FaultClient, FaultHandle

if TYPE_CHECKING:
    from typing import Unpack

    from trizone.cluster.faults.model import Fault, FaultStatus

__all__ = ["Fault", "FaultError", "FaultHandle", "FaultStatus", "Faults", "RequestScope"]


def __getattr__(name: str) -> Any:
    """Import `Fault` and `FaultStatus` lazily, since `trizone run --pytest` brings no dependency into a project."""
    if name in ("Fault", "FaultStatus"):
        return getattr(import_module("trizone.cluster.faults.model"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


class Faults(FaultClient):
    """The client for the faults of one region. Each method blocks until it has taken effect.

    Args:
        endpoint: The URL of the region's routers.
        credentials: An admin's access key and secret. The default is the AWS variables in the environment.
        region: The region's name. The default is the AWS variables in the environment.

    Raises:
        FaultError: The endpoint is not valid.
    """

    def throttle(
        self, *, reason: str | None = None, index: str | None = None, **scope: Unpack[RequestScope]
    ) -> FaultHandle:
        """Throttle requests.

        Args:
            reason: The throttling reason, such as "AccountLimit" or "TableWriteKeyRangeThroughputExceeded".
            index: The global secondary index that is throttled. It needs `table`.
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("throttle", reason=reason, index=index, **scope)

    def unprocessed(self, *, items: int | None = None, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Leave the last items of each batch unprocessed, but never all.

        Args:
            items: How many to leave. The default is half.
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("unprocessed", items=items, **scope)

    def short_page(self, *, items: int | None = None, **scope: Unpack[RequestScope]) -> FaultHandle:
        """End each page of two or more rows early, as DynamoDB does after 1 MB.

        Args:
            items: How many rows the page reads, before its filter. The default is half.
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("short-page", items=items, **scope)

    def empty_page(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Answer with no items and a LastEvaluatedKey, as if a filter had removed a whole page.

        Args:
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("empty-page", **scope)

    def conflict(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Fail writes and cancel transactions with TransactionConflict.

        Args:
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("conflict", **scope)

    def write_conflict(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Fail writes with ReplicatedWriteConflictException, as if another region were writing the item.

        Args:
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("write-conflict", **scope)

    def internal_error(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Answer with InternalServerError. The request has no effect.

        Args:
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("internal-error", **scope)

    def lost_reply(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Apply a write and close the connection. As on DynamoDB, a retry without a token is applied again.

        Args:
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("lost-reply", **scope)

    def slow(self, delay: float, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Execute requests, and hold their replies.

        Args:
            delay: The seconds for which each reply is held, up to 600.
            **scope: Which requests are affected, and for how long; see `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("slow", delay=delay, **scope)

    def expired_iterator(self, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Answer GetRecords with ExpiredIteratorException. The iterator stays expired.

        Args:
            **scope: Only `table`, `next` and `seconds` of `RequestScope`.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("expired-iterator", **scope)

    def slow_table(self, delay: float, **scope: Unpack[RequestScope]) -> FaultHandle:
        """Keep tables CREATING, UPDATING or DELETING after a change, with DynamoDB's errors meanwhile.

        Args:
            delay: The seconds for which each status lasts, up to 600. The end of the fault ends it too.
            **scope: Only `table`, `operation`, `next` and `seconds` of `RequestScope`. The table need not exist yet.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("slow-table", delay=delay, **scope)

    def duplicate_batch(
        self,
        *,
        table: str | None = None,
        next: int | None = None,  # noqa: A002 (as in RequestScope)
        seconds: float | None = None,
    ) -> FaultHandle:
        """Call a trigger's function again with each batch that it has handled.

        Args:
            table: Affect only this table.
            next: End the fault after this many batches.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("duplicate-batch", table=table, next=next, seconds=seconds)

    def slow_trigger(
        self,
        delay: float,
        *,
        table: str | None = None,
        next: int | None = None,  # noqa: A002
        seconds: float | None = None,
    ) -> FaultHandle:
        """Hold each batch before a trigger's function gets it.

        Args:
            delay: The seconds for which each batch is held, up to 600.
            table: Affect only this table.
            next: End the fault after this many batches.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("slow-trigger", delay=delay, table=table, next=next, seconds=seconds)

    def stale_reads(self, lag: float, *, table: str | None = None, seconds: float | None = None) -> FaultHandle:
        """Hide each later write from eventually consistent reads for a while.

        Args:
            lag: The seconds for which each write stays hidden, up to 3,600.
            table: Affect only this table.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("stale-reads", lag=lag, table=table, seconds=seconds)

    def stale_index(
        self, lag: float, *, table: str | None = None, index: str | None = None, seconds: float | None = None
    ) -> FaultHandle:
        """Hide each later write from global secondary indexes for a while.

        Args:
            lag: The seconds for which each write stays hidden, up to 3,600.
            table: Affect only this table.
            index: Affect only this index of `table`.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("stale-index", lag=lag, table=table, index=index, seconds=seconds)

    def key_disabled(self, table: str | None = None, *, seconds: float | None = None) -> FaultHandle:
        """Lock tables as a disabled KMS key does. It needs no key service.

        Args:
            table: The table to lock, or None for all.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("key-disabled", table=table, seconds=seconds)

    def split_shards(self, table: str, *, key: Mapping[str, Any] | None = None) -> None:
        """Split a table's partitions. The stream shard of each closes and gets two children.

        Args:
            table: The table's name.
            key: Split only the partition that holds this key.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        self.add("split-shards", table=table, key=key)

    def kill(
        self,
        node: str | None = None,
        *,
        seconds: float | None = None,
        table: str | None = None,
        index: str | None = None,
        key: Mapping[str, Any] | None = None,
    ) -> FaultHandle:
        """Stop a storage node as a crash would. It starts again when the fault ends.

        Args:
            node: The storage node's name, such as "us-east-1a-1".
            seconds: End the fault after this time. By default it lasts until it is cleared.
            table: In place of `node`: choose the node that leads most partitions of this table.
            index: With `table`: choose by the partitions of this global index.
            key: With `table`: choose the leader of this key's partition.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("kill", node=node, table=table, index=index, key=key, seconds=seconds)

    def freeze(
        self,
        node: str | None = None,
        *,
        seconds: float | None = None,
        table: str | None = None,
        index: str | None = None,
        key: Mapping[str, Any] | None = None,
    ) -> FaultHandle:
        """Suspend a storage node: its connections stay open, and it sends nothing.

        Args:
            node: The storage node's name, such as "us-east-1a-1".
            seconds: End the fault after this time. By default it lasts until it is cleared.
            table: In place of `node`: choose the node that leads most partitions of this table.
            index: With `table`: choose by the partitions of this global index.
            key: With `table`: choose the leader of this key's partition.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("freeze", node=node, table=table, index=index, key=key, seconds=seconds)

    def restart(self, node: str) -> None:
        """Start a storage node on its data, after killing it if it runs. This ends its kill and freeze faults.

        Args:
            node: The storage node's name, such as "us-east-1a-1".

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        self.add("restart", node=node)

    def slow_disk(
        self,
        node: str | None = None,
        *,
        delay: float | None = None,
        seconds: float | None = None,
        table: str | None = None,
        index: str | None = None,
        key: Mapping[str, Any] | None = None,
    ) -> FaultHandle:
        """Make the syncs of a storage node slow, or let them hang. The node still answers heartbeats.

        Args:
            node: The storage node's name, such as "us-east-1a-1".
            delay: The seconds that each sync takes longer, up to 600. By default, syncs hang until the fault ends.
            seconds: End the fault after this time. By default it lasts until it is cleared.
            table: In place of `node`: choose the node that leads most partitions of this table.
            index: With `table`: choose by the partitions of this global index.
            key: With `table`: choose the leader of this key's partition.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("slow-disk", node=node, table=table, index=index, key=key, delay=delay, seconds=seconds)

    def slow_node(
        self,
        node: str | None = None,
        *,
        share: float | None = None,
        period: float | None = None,
        seconds: float | None = None,
        table: str | None = None,
        index: str | None = None,
        key: Mapping[str, Any] | None = None,
    ) -> FaultHandle:
        """Let a storage node run only part of the time. It needs a process of its own, as under `trizone up`.

        Args:
            node: The storage node's name, such as "us-east-1a-1".
            share: The share of each period in which it runs, from 0.01 to 0.99. The default is 0.1.
            period: The seconds from one stall to the next, from 0.1 to 2. The default is 0.5.
            seconds: End the fault after this time. By default it lasts until it is cleared.
            table: In place of `node`: choose the node that leads most partitions of this table.
            index: With `table`: choose by the partitions of this global index.
            key: With `table`: choose the leader of this key's partition.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault, as `trizone.Cluster` cannot.
        """
        chosen = {"node": node, "table": table, "index": index, "key": key}
        return self.add("slow-node", **chosen, share=share, period=period, seconds=seconds)

    def cut_link(
        self, process: str, peer: str, *, direction: Literal["both", "in", "out"] = "both", seconds: float | None = None
    ) -> FaultHandle:
        """Cut the link between a storage node and a router, a replicator or another node.

        Args:
            process: The name or address of one end, such as "router".
            peer: The name or address of the other end, such as "us-east-1a-1".
            direction: Whether to stop the messages into `process` ("in"), out of it ("out"), or "both".
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("cut-link", process=process, peer=peer, direction=direction, seconds=seconds)

    def cut_zone(
        self, zone: str, *, direction: Literal["both", "in", "out"] = "both", seconds: float | None = None
    ) -> FaultHandle:
        """Cut a zone's storage nodes off the network.

        Args:
            zone: The zone's name, such as "us-east-1a".
            direction: Whether to stop the messages into the nodes ("in"), out of them ("out"), or "both".
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("cut-zone", zone=zone, direction=direction, seconds=seconds)

    def disk_full(self, node: str | None = None, *, seconds: float | None = None) -> FaultHandle:
        """Treat the disks of storage nodes as full.

        Args:
            node: The storage node's name, or None for all.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("disk-full", node=node, seconds=seconds)

    def wrong_clock(self, process: str, offset: float, *, seconds: float | None = None) -> FaultHandle:
        """Shift the clock of one process. The cluster keeps the right time, and its status names the process.

        Args:
            process: The name or address of a storage node, router, auto-admin or replicator.
            offset: The seconds by which the clock is ahead, or behind if negative, up to a billion.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, another zone has this fault, or the cluster cannot set it.
        """
        return self.add("wrong-clock", process=process, offset=offset, seconds=seconds)

    def lose_region(self, *, seconds: float | None = None) -> FaultHandle:
        """Close clients' connections without a reply, and stop replication to and from the region.

        Args:
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("lose-region", seconds=seconds)

    def cut_region(self, *, seconds: float | None = None) -> FaultHandle:
        """Stop replication to and from the region, so that two regions can write the same item.

        Args:
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("cut-region", seconds=seconds)

    def region_latency(self, delay: float, *, seconds: float | None = None) -> FaultHandle:
        """Slow down the round trips to other regions.

        Args:
            delay: The seconds that a round trip takes, up to 600. The other region's own delay applies if it is longer.
            seconds: End the fault after this time. By default it lasts until it is cleared.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        return self.add("region-latency", delay=delay, seconds=seconds)
