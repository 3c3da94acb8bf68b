"""Pulls a file for one replica from the first of its peers that supplies one, and has them keep their logs meanwhile.

The leader is asked first. A source that refuses, or sends no bytes for a while, is *passed over* until all others have
had their turn. Its download stays until another begins, so it resumes if no other source does better.
"""

import asyncio
from collections.abc import Callable
from enum import Enum, auto
from typing import Final

from trizone.cluster.runtime.tasks import start
from trizone.cluster.wire.replication_pb2 import SnapshotReply, SnapshotRequest
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.sources import choose_sources
from trizone.storagenode.storage.snapshot_manifest import decode_manifest
from trizone.storagenode.transfer.calls import PIECES_MAX, SourceCalls
from trizone.storagenode.transfer.download import NO_FILE, Download
from trizone.storagenode.transfer.intake import Intake
from trizone.storagenode.transfer.progress import DownloadProgress
from trizone.storagenode.trimming.leases import LEASE_S, URGENT_LEASE_S

QUICK_CALL_S: Final = 0.5
"""After a slower call, the next one asks for a single piece."""
POLL_INTERVAL_S: Final = 0.5
"""The time between two calls that bring nothing."""
QUICK_POLL_INTERVAL_S: Final = 0.05
"""The same for a source that is about to be ready."""
PREPARING_MAX_S: Final = 2.0
"""How long a source may prepare before it is passed over. It may be waiting for this very replica."""
SILENCE_MAX_S: Final = 10.0
"""How long a source that has accepted may send no bytes. Auto-admin sees a stall only well after that."""
RENEWAL_INTERVAL_S: Final = URGENT_LEASE_S * 0.4


class FetchOutcome(Enum):
    """How one attempt has ended."""

    ENDED = auto()
    """The file is installed or no longer wanted, or the source has none yet."""
    REFUSED = auto()
    """The source cannot supply a file."""
    RELUCTANT = auto()
    """The source would supply one only if no other does."""
    DAMAGED = auto()
    """The file arrived as it was sent, but its pages or rows are damaged."""
    PREMATURE = auto()
    """The file is of a split's parent that has released its rows, and a child on this node still needs them."""
    UNANSWERED = auto()
    NO_SPACE = auto()
    FAILED = auto()
    """This node's disk has failed."""


class Fetch:
    """One replica's turn to fetch. It lasts while it waits for a slot and while it backs off."""

    def __init__(
        self, parts: NodeParts, calls: SourceCalls, intake: Intake, hosted: HostedReplica, progress: DownloadProgress
    ) -> None:
        self.hosted = hosted
        self.progress = progress
        self.named = 0
        """The id of the only replica to ask, or 0."""
        self.live_peer = 0
        """The id of the replica to ask while no leader is heard, or 0."""
        self.awaits_split: Callable[[], bool] = lambda: False
        """Returns whether rows must first pass from a split's parent on this node to its child, of which it is one."""
        self.insists = False
        """Whether even a reluctant source must supply the file. It is set once all were passed over."""
        self.download: Download | None = None
        self.outcome = FetchOutcome.ENDED
        self.is_superseded = False
        """Whether another fetch for the replica waits for this one to end."""
        self.ended = asyncio.Event()
        self._parts, self._calls, self._intake = parts, calls, intake
        self._now = parts.clock.boottime
        self._passed_over: set[int] = set()  # nodes
        self._pieces = 1  # how many to ask for, which follows the speed of the link
        self._renewals: dict[int, asyncio.Task[Exception | None]] = {}  # by node

    def sources(self) -> list[int]:
        """Return the nodes to ask, best first. There is none while no peer's state is wanted, or may be taken."""
        hosted, replica = self.hosted, self.hosted.replica
        if hosted.dropped or replica.wanted_snapshot is None:
            return []
        if self.named:
            return [node] if (node := hosted.node_of(self.named)) else []
        if hosted.store.is_stand_in:  # its repair tries the checkpoint, and then asks each peer
            return []
        needs_any = replica.lacks_state and not hosted.health.is_damaged  # a repair asks each peer itself
        hears_leader, live_peer = replica.hears_leader(self._now()), self.live_peer if needs_any else 0
        best = (
            []
            if self.awaits_split()
            else choose_sources(replica.leader, hears_leader=hears_leader, live_peer=live_peer)
        )
        nodes = [hosted.node_of(best[0]), *self._listed_peers()] if best else []
        if self.download is not None and self.download.manifest.position >= replica.wanted_snapshot:
            nodes.insert(0, self.download.node)  # it stays the source if another replica becomes the leader
        return [node for node in dict.fromkeys(nodes) if node and node != self._parts.identity.node]

    def _listed_peers(self) -> dict[int, int]:
        """Return the catalog's full replicas by node. After a forced recovery, any other may have another history."""
        record = self._parts.topology().partition(self.hosted.partition_id)
        return {} if record is None else {each.node: each.replica for each in record.replicas if not each.log_only}

    async def pull(self, others_wait: Callable[[], bool]) -> Download | None:
        """Return a complete download, or None if none is wanted any more. Raises as `Download` does.

        If all sources are passed over and the fetch holds something up, it sets `outcome` and returns None too.
        """
        while (nodes := self.sources()) and not (self.is_superseded and self.download is None):
            if (node := next((each for each in nodes if each not in self._passed_over), None)) is None:
                self._passed_over.clear()
                self.insists = True
                if self.named or self.is_superseded or others_wait():
                    return None
                await asyncio.sleep(POLL_INTERVAL_S)
            elif others_wait() and self.download is None and self._calls.has_just_failed(node):
                self.outcome = FetchOutcome.UNANSWERED  # or each partition of a dead node would hold a slot for long
                self._passed_over.add(node)
            else:
                self.outcome = await self._pull_from(node)
                if self.download is not None and self.download.is_complete:
                    self._start_renewing(self.download, node)  # which also tells it that all has arrived
                    return self.download
                self._passed_over.add(node)
        return None

    async def _pull_from(self, node: int) -> FetchOutcome:
        """Ask one source until its download is complete or no longer wanted, or the source must be passed over."""
        hopeful_at = self._now()
        while True:
            hopeful_at += await self._wait_for_rate_limit(node)
            if node not in self.sources():
                return FetchOutcome.ENDED
            asked_at, reply = self._now(), await self._ask(node)
            if reply is not None and reply.state == SnapshotReply.NONE:
                return FetchOutcome.RELUCTANT if reply.is_reluctant else FetchOutcome.REFUSED
            if reply is not None and reply.state == SnapshotReply.CHUNK and await self._take(node, reply):
                if self.download is not None and self.download.is_complete:
                    return FetchOutcome.ENDED
                hopeful_at = self._now()
                self.progress.moved(self._intake.paced_until)
                continue
            if reply is not None and reply.is_rate_limited:  # the source is paying for earlier bytes
                self.progress.moved(hopeful_at := self._now())
            if self._now() - hopeful_at >= self._patience_s(node, reply):
                return FetchOutcome.UNANSWERED if reply is None else FetchOutcome.ENDED
            is_soon = reply is not None and reply.state == SnapshotReply.PREPARING
            await asyncio.sleep(asked_at + (QUICK_POLL_INTERVAL_S if is_soon else POLL_INTERVAL_S) - self._now())

    def _patience_s(self, node: int, reply: SnapshotReply | None) -> float:
        """Return for how long a source may give such answers."""
        if reply is None:
            return SILENCE_MAX_S if self.download is not None and self.download.node == node else 0.0
        return PREPARING_MAX_S if reply.state == SnapshotReply.PREPARING else SILENCE_MAX_S

    async def _wait_for_rate_limit(self, node: int) -> float:
        """Wait for this node's rate limit, and return for how long. A source whose writes would wait cuts it short."""
        began_at, end = self._now(), self._intake.paced_until
        while (left_s := end - self._now()) > 0 and node in self.sources():
            await asyncio.sleep(min(left_s, POLL_INTERVAL_S))
            if left_s <= POLL_INTERVAL_S:
                break
            if self.download is not None and self.download.node == node:
                reply = await self._calls.call(node, self.hosted.partition_id, self.download.notice(node))
                if reply is None or reply.hurries:
                    break
        return self._now() - began_at

    async def _ask(self, node: int) -> SnapshotReply | None:
        """Ask a source for the next pieces of its download, or for a new one."""
        hosted, replica, download = self.hosted, self.hosted.replica, self.download
        position = replica.wanted_snapshot or 0
        request = SnapshotRequest()
        if download is not None and download.node == node and download.manifest.position >= position:
            request = download.next_request()
        # `commit` lets a source without a leader apply its log that far.
        # A source may lack later entries, or have others in their place, so this names no more than is needed.
        request.commit = min(position, max(replica.commit, self._parts.log.snapshot_position(hosted.partition_id)))
        request.commit_epoch, request.epoch = replica.epoch_at(request.commit) or 0, replica.epoch
        request.position, request.pieces = position, self._pieces
        request.only_if_serving = bool(self.named) and hosted.is_halted and not hosted.needs_repair
        request.has_alternative = not self.insists
        asked_at = self._now()
        reply = await self._calls.call(node, hosted.partition_id, request)
        if reply is None or reply.pieces:
            is_quick = reply is not None and self._now() - asked_at < QUICK_CALL_S
            self._pieces = min(2 * self._pieces, PIECES_MAX) if is_quick else 1
        return reply

    async def _take(self, node: int, reply: SnapshotReply) -> bool:
        """Store a reply, which may begin another download. Return whether the download has grown."""
        if reply.manifest:
            await self._begin(node, reply)
        if self.download is None or self.download.node != node:
            return False
        if grown := await self._intake.store(self.download, reply):
            self.progress.received(grown, self._now())
        return grown > 0

    async def _begin(self, node: int, offer: SnapshotReply) -> None:
        """Replace the download by the one that is offered, if that is of use."""
        hosted, manifest = self.hosted, decode_manifest(offer.manifest)
        if manifest is None or manifest.partition != hosted.partition_id or not manifest.size:
            return
        if not is_wanted(hosted, manifest.position) or not self._is_current(node, offer, manifest.replica):
            return
        await self.discard(tells_source=self.download is not None and self.download.node != node)
        try:
            self.download = await self._intake.begin(hosted, node, offer, manifest)
        except OSError:
            self._tell(node, SnapshotRequest(manifest=offer.manifest, file=offer.file or NO_FILE, gives_up=True))
            raise
        self.progress.began(manifest.size, self._now())
        peers = {node, hosted.node_of(hosted.replica.leader), *self._listed_peers()} - {0, self._parts.identity.node}
        for peer in sorted(peers):  # any of them may lead by the time that the file is installed
            self._start_renewing(self.download, peer)

    def _is_current(self, node: int, offer: SnapshotReply, replica: int) -> bool:
        """Return whether a file comes from a replica that was meant. A snapshot does not name the one that sends it."""
        meant = self.named, self.live_peer, self.hosted.replica.leader, self._listed_peers().get(node)
        return not offer.file or replica in meant

    def _start_renewing(self, download: Download, node: int) -> None:
        """Have a node keep its log, from now on and for as long as bytes move."""

        async def renew() -> None:
            while True:
                began_at = self._now()
                if began_at - self.progress.moved_at <= RENEWAL_INTERVAL_S:
                    notice = download.notice(node)
                    notice.advances = True
                    await self._calls.call(node, self.hosted.partition_id, notice)
                await asyncio.sleep(began_at + RENEWAL_INTERVAL_S - self._now())

        if node in self._renewals:
            self._renewals[node].cancel()
        self._renewals[node] = start(renew)

    async def ask_verdict(self, download: Download, on_step: Callable[[], object]) -> SnapshotReply.Verdict:
        """Have the source verify its rows, since this node lacks the keys. One that stops answering is doubted."""
        hopeful_at, verified_bytes = self._now(), 0
        while self._now() - hopeful_at < LEASE_S:
            request = download.notice(download.node)
            request.wants_verdict = True
            if (reply := await self._calls.call(download.node, self.hosted.partition_id, request)) is not None:
                if reply.verdict != SnapshotReply.PENDING:
                    on_step()
                    return reply.verdict
                if reply.verified_bytes > verified_bytes:
                    hopeful_at, verified_bytes = self._now(), reply.verified_bytes
                    on_step()
            await asyncio.sleep(POLL_INTERVAL_S if verified_bytes else QUICK_POLL_INTERVAL_S)
        return SnapshotReply.DOUBTED

    async def discard(self, *, tells_source: bool, is_damaged: bool = False) -> None:
        """End the download, if there is one. A source that is told so ends its pin and its lease at once."""
        while self._renewals:
            self._renewals.popitem()[1].cancel()
        self._intake.end(self.hosted.partition_id)
        download, self.download = self.download, None
        if download is None:
            return
        self.progress.ended()
        if is_damaged:
            self._passed_over.add(download.node)
        if tells_source:
            notice = download.notice(download.node)
            notice.gives_up, notice.damaged = True, is_damaged
            self._tell(download.node, notice)
        await download.discard()

    def close(self) -> None:
        """End the download without yielding to the event loop, because the node stops."""
        download, self.download = self.download, None
        if download is not None:
            download.close()

    def _tell(self, node: int, notice: SnapshotRequest) -> None:
        async def tell() -> None:
            await self._calls.call(node, self.hosted.partition_id, notice)

        self._parts.tasks.essential(tell())


def is_wanted(hosted: HostedReplica, position: int) -> bool:
    """Return whether the replica wants a peer's state, and one of this position will do."""
    wanted = hosted.replica.wanted_snapshot
    return not hosted.dropped and wanted is not None and position >= wanted
