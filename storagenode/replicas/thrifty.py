"""Thrifty replication: one follower completes the quorum, and the other gets the same entries in fewer batches.

Where nodes share cores and a disk, the second follower's messages and syncs only delay the first one's
(docs/developing/decisions/0021-hot-paths.md). Commit rules do not change. If the first follower stalls, the second
overtakes it within the delay, and is then sent to first.

The node's replica events (storagenode/events.py) call `wake` whenever a leader has entries for a follower.
"""

import asyncio
from collections.abc import Callable

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PeerLink


class ThriftySending:
    """Decides for all of a node's leaders whether a follower gets new entries now or within `delay` seconds.

    With a `delay` of 0, no follower waits. `link` returns the link to a node, if there is one.
    """

    def __init__(self, link: Callable[[int], PeerLink | None], delay: float) -> None:
        self._link = link
        self._delay = delay
        self._deferred: dict[tuple[HostedReplica, int], None] = {}  # an ordered set of (leader, follower's id)

    def wake(self, hosted: HostedReplica, peer: int) -> None:
        """Have the leader's new entries sent to replica `peer`, now or within the delay."""
        link = self._link(hosted.node_of(peer))
        if link is None:
            return
        if self._delay and self._may_defer(hosted, peer, link):
            if not self._deferred:
                asyncio.get_running_loop().call_later(self._delay, self._wake_deferred)
            self._deferred[hosted, peer] = None
        else:
            link.wake(hosted, peer)

    def _may_defer(self, hosted: HostedReplica, peer: int, link: PeerLink) -> bool:
        """Return whether `peer` can wait, because the other follower completes the quorum and answers quickly.

        `substitute_for` returns None unless there are three voters and the other follower is at least as far as `peer`.
        If the two are level, the one on the higher node waits, so they do not both wait. Nothing is deferred if the
        link's last batch was over half full already. `round_trip` is how long a link's last batch took.
        """
        substitute = hosted.replica.sending.substitute_for(peer)
        if substitute is None or link.sends_large_batches:
            return False
        other, is_other_ahead = substitute
        other_link = self._link(hosted.node_of(other))
        if other_link is None or other_link.round_trip > self._delay:
            return False
        return is_other_ahead or other_link.node < link.node  # by node, so that all partitions spare the same one

    def _wake_deferred(self) -> None:
        """Wake the links of all deferred followers. A replica that has stopped leading meanwhile sends nothing."""
        deferred, self._deferred = self._deferred, {}
        for hosted, peer in deferred:
            if (link := self._link(hosted.node_of(peer))) is not None:
                link.wake(hosted, peer)
