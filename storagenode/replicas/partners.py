"""Keeps a node's record of which voters are out, for all its partitions (`trizone/replication/partners.py`).

The node reviews the partitions that it leads, and tells each peer the result in one frame. That frame is repeated every
second, so a lost or late one does no lasting harm. It also takes the node's ticks to its peers.
"""

import asyncio
from collections import defaultdict

from trizone.cluster.features import Feature
from trizone.cluster.wire import replication_pb2
from trizone.replication import partners
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts


def inherit_doubt(parts: NodeParts, hosted: HostedReplica) -> None:
    """Have a founder that opens late distrust the nodes that the replicas in doubt distrust.

    The disk may be a copy from before the partition was made, and the founder may have acknowledged writes since.
    """
    others = filter(None, map(parts.replicas.get, parts.attester.out))
    nodes = {other.node_of(voter) for other in others if other.replica.doubt.holds for voter in other.replica.out}
    replica = hosted.replica
    partners.begin_in_doubt(replica, (voter for voter in replica.voters if hosted.node_of(voter) in nodes))
    parts.attester.record_out(hosted.partition_id, replica.out)


class NodePartners:
    """Reviews, sends and adopts who is out. The attester saves it."""

    def __init__(self, parts: NodeParts) -> None:
        self._parts = parts
        self._attester = parts.attester
        self._out = parts.attester.out
        self._unsettled = parts.replicas.watchlist(lambda hosted: partners.needs_review(hosted.replica))
        self._has_news = False
        self._told_ticks = 0
        parts.peers.on_partners = self._adopt
        parts.attester.roll_call.on_old_copy = self._distrust_all

    async def run(self) -> None:
        """Review until cancelled."""
        parts = self._parts
        if self._attester.has_lost_partners:
            self._distrust_all()
        while True:
            await asyncio.sleep(partners.REVIEW_SECONDS * parts.timing.scale)
            self._attester.is_ticking = parts.topology().required_level >= Feature.PARTNERS
            if self._attester.is_ticking:
                self._review()
                self._tell()

    def _review(self) -> None:
        """Review the leaders that have had events or are not settled, and those with a voter silent or out."""
        replicas, now = self._parts.replicas, self._parts.clock.boottime()
        due = [*self._unsettled(), *filter(None, map(replicas.get, self._out))]
        for beats in self._parts.peers.leads.values():
            if beats.silent(now, partners.SILENCE_SECONDS * self._parts.timing.scale):
                due = list(replicas)
                break
            due += filter(None, map(replicas.get, beats.refused))
        for hosted in dict.fromkeys(due):
            if hosted.replica.leading is not None:
                partners.review(hosted.replica)
                self._has_news |= self._record(hosted)
        for partition in self._out.keys() - replicas.open.keys():
            del self._out[partition]

    def _tell(self) -> None:
        """Send each peer who is out in the partitions that they share, after a change and after each tick.

        Those that are not led here count too, since the peer may not know yet that this node has stepped down.
        """
        ticks = self._attester.roll_call.ticks
        if not (self._has_news or self._out or ticks != self._told_ticks):
            return
        self._has_news, self._told_ticks = False, ticks
        messages: defaultdict[int, replication_pb2.Partners] = defaultdict(replication_pb2.Partners)
        for partition, out in self._out.items():
            hosted = self._parts.replicas.open[partition]
            for partner in hosted.replica.voters - out:
                message = messages[hosted.node_of(partner)]
                message.partitions.extend([partition] * len(out))
                message.out.extend(sorted(out))
        for node, link in self._parts.peers.links.items():
            link.tell_partners(messages[node])

    def _adopt(self, node: int, message: replication_pb2.Partners) -> None:
        """Take over who is out in the partitions that are led by `node`. In those that it does not list, nobody is."""
        told: dict[int, list[int]] = {partition: [] for partition in self._out}
        for partition, voter in zip(message.partitions, message.out, strict=True):
            told.setdefault(partition, []).append(voter)
        for partition, out in told.items():
            hosted = self._parts.replicas.get(partition)
            if hosted is not None and (leader := hosted.replica.leader) and hosted.node_of(leader) == node:
                partners.adopt(hosted.replica, leader, out)
                self._record(hosted)

    def _distrust_all(self) -> None:
        for hosted in self._parts.replicas:
            partners.distrust_all(hosted.replica)
            self._record(hosted)

    def _record(self, hosted: HostedReplica) -> bool:
        """Have the replica's view saved, and return whether it has changed."""
        return self._attester.record_out(hosted.partition_id, hosted.replica.out)
