"""Injects faults, such as throttling or a crashed node, into a `trizone.Cluster` or a running cluster.

Get a `Faults` from `Cluster.faults` or the fixture `trizone_faults`, or make one for an endpoint. Most of its methods
set a fault and return a `FaultHandle`, which ends the fault when it is used in a `with` block. See
docs/using/faults.md.
"""

from __future__ import annotations

import argparse
import builtins
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Literal, Self, Unpack

from trizone.client.router_client import RouterClient
from trizone.client.target import parse_endpoint
from trizone.cluster.faults.model import Fault, FaultError, FaultStatus, RequestScope, key_option
from trizone.errors import ClientError

__all__ = ["Fault", "FaultError", "FaultHandle", "FaultStatus", "Faults", "RequestScope"]


class FaultHandle:
    """A fault that was set. As a context manager, it ends the fault with the block.

    Each property asks the cluster, and raises FaultError if that fails.

    Args:
        faults: The client that set the fault.
        id_: The fault's id, which is kept as the attribute `id`.
    """

    def __init__(self, faults: Faults, id_: int) -> None:
        self.id = id_
        self._faults = faults

    @property
    def hits(self) -> int:
        """How many requests or batches it has affected, for the kinds that take `next`."""
        return self._faults.status(self.id).hits

    @property
    def active(self) -> bool:
        """Whether it is still in effect."""
        return self._faults.status(self.id).active

    @property
    def node(self) -> str | None:
        """The storage node that it affects, also if it was chosen as a table's leader."""
        return self._faults.status(self.id).fault.node

    def clear(self) -> None:
        """End the fault, unless it has ended.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        self._faults.clear(self.id)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()


class Faults:
    """The client for the faults of one region. Each method blocks until it has taken effect.

    Args:
        endpoint: The URL of the region's routers.
        credentials: An admin's access key and secret. The default is the AWS variables in the environment.
        region: The region's name. The default is the AWS variables in the environment.

    Raises:
        FaultError: The endpoint is not valid.
    """

    def __init__(self, endpoint: str, credentials: tuple[str, str] | None = None, region: str | None = None) -> None:
        variables = {"AWS_REGION": region} if region else {}
        if credentials:
            key, secret = credentials
            variables |= {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_SESSION_TOKEN": ""}
        try:
            self._router = RouterClient(parse_endpoint(endpoint), variables)
        except argparse.ArgumentTypeError as error:
            raise FaultError(f"{error}.") from None

    def add(self, kind: str, **options: Any) -> FaultHandle:
        """Set a fault by the name that the command line uses, and return its handle.

        Args:
            kind: The name, such as "throttle" or "cut-zone".
            **options: The options of that kind, as its own method takes them.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        if isinstance(key := options.get("key"), Mapping):
            options["key"] = {name: key_option(value) for name, value in key.items()}
        with _as_fault_error():
            return FaultHandle(self, self._router.add_fault(kind, **options))

    def list(self) -> builtins.list[FaultStatus]:
        """Return the active faults, oldest first.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("GET", None)

    def status(self, id_: int) -> FaultStatus:
        """Return the status of one fault, even if it has ended.

        Args:
            id_: The fault's id.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("GET", id_)[0]

    def clear(self, id_: int | None = None) -> builtins.list[FaultStatus]:
        """End one fault or all, and return them. Killed nodes start again.

        Args:
            id_: The fault's id, or None for all.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("DELETE", id_)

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

    def _request(self, method: str, id_: int | None) -> builtins.list[FaultStatus]:
        with _as_fault_error():
            return self._router.faults(method, id_)


@contextmanager
def _as_fault_error() -> Iterator[None]:
    try:
        yield
    except ClientError as error:
        raise FaultError(str(error)) from None
