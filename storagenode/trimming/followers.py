"""Has leaders look after the followers that their log alone does not serve.

Those are the followers that are fetching a peer's file, and *log replicas*, which store no items and so must be told
how far they may trim.
"""

from math import inf
from typing import Final

from trizone.storagenode.replicas.node_parts import NodeParts

POLL_INTERVAL_S: Final = 1.0
"""How often they are looked for. While any is fetching a file, at every call."""


class WaitingFollowers:
    """The followers of one node's leaders."""

    def __init__(self, parts: NodeParts) -> None:
        self._clock = parts.clock
        self._replicas = parts.replicas
        self._due_at = -inf

    def poll(self) -> None:
        """Probe the followers that needed a file, and notify log replicas, if that is due."""
        now = self._clock.boottime()
        if now < self._due_at:
            return
        self._due_at = now + POLL_INTERVAL_S
        for hosted in self._replicas:
            sending = hosted.replica.sending
            if not sending.has_waiting_peers:
                continue
            if sending.installing_peers:
                self._due_at = now
                hosted.raft.perform(sending.probe_installing())
            if hosted.replica.membership.has_log_only:
                hosted.raft.perform(sending.send_trim_position(now))
