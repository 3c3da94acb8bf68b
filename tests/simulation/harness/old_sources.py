"""Lets nodes answer the jobs that copy items as those of release 0.7.0 do.

Such a node names its file and term as the source of each page, and walks its store when a job asks for a verification.
A row that `hide_from_old_reads` has taken is missed by every read, and noticed only by that walk.
"""

import asyncio
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

from tests.simulation.harness.stores import damage_row
from tests.support.walks import verified
from trizone.cluster.requests.sources import CHECKED
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.serving.confirmed_answers import ConfirmedRead
from trizone.storagenode.serving.reads import ReadHandler


class OldSources:
    """`upgraded` has the replicas that answer as today, and `under_way` those whose verification has not ended.

    A verification takes `steps` requests, and each but the last takes `step_s`.
    """

    def __init__(self, steps, step_s):
        self.upgraded, self.under_way = set(), Counter()
        self.steps, self.step_s = steps, step_s
        self._marks = {}  # by the id of a request: the request, its source, and whether it gets `verifying`

    def read(self, handler, hosted, kind, request, responder, real=ReadHandler.read):
        """Serve a request, after a step of the verification that it asks for."""
        if hosted not in self.upgraded and kind in ("query", "statistics", "read_range"):
            verifies = hosted.serving and (request.query.is_recheck or request.statistics.archive.verify)
            source = b"%d.%d.%d" % (hosted.partition_id, hosted.replica.epoch, hosted.lifecycle.swaps)
            self._marks[id(request)] = request, source, verifies and not self.take_step(hosted)
        real(handler, hosted, kind, request, responder)

    def take_step(self, hosted):
        """Return whether the replica has passed its verification. Raises CorruptItem and StoreBroken."""
        self.under_way[hosted] += 1
        if self.under_way[hosted] < self.steps:
            return False
        del self.under_way[hosted]
        verified(hosted.store)
        return True

    def marking(self, send, part=lambda reply: reply):
        """Wrap a responder's method, so that this part of its reply is that of an old node."""

        def mark_and_send(responder, reply, *more):
            _, source, is_verifying = self._marks.pop(id(responder.request), (None, CHECKED, False))
            if part(reply).source == CHECKED:
                part(reply).source = source
            if is_verifying:
                part(reply).verifying = True
                asyncio.get_running_loop().call_later(self.step_s, send, responder, reply, *more)
            else:
                send(responder, reply, *more)

        return mark_and_send


@contextmanager
def old_sources(steps=1, step_s=0.0):
    """Provide the `OldSources`, with which all nodes answer."""
    old = OldSources(steps, step_s)
    with (
        patch.object(ReadHandler, "read", lambda *arguments: old.read(*arguments)),
        patch.object(ConfirmedRead, "query", old.marking(ConfirmedRead.query)),
        patch.object(Responder, "query", old.marking(Responder.query)),
        patch.object(Responder, "range", old.marking(Responder.range)),
        patch.object(Responder, "statistics", old.marking(Responder.statistics, lambda reply: reply.archive)),
    ):
        yield old


def hide_from_old_reads(store, key):
    """Take a row from a store through LMDB, so that its pages stay valid, and only its row sum shows the loss."""
    damage_row(store, key, None)
