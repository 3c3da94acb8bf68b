"""Gives simulated stores pages that leave memory, and take virtual time to come back.

A row's page follows from its key, and not from LMDB's tree, whose page numbers depend on the timing of real threads.
"""

import asyncio
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count
from random import Random
from unittest.mock import patch
from zlib import crc32

from tests.simulation.harness import cluster
from tests.support.simulated.machine import SimulatedExecutor, Slowness
from trizone.dynamo.codec import CorruptItem
from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.seams import Seams
from trizone.storagenode.storage import lmdb_environment
from trizone.storagenode.storage.memory_environment import MemoryEnvironment
from trizone.storagenode.storage.paging import probe
from trizone.storagenode.storage.paging.fetcher import FAULTS_MIN
from trizone.storagenode.storage.paging.lookups import EvictablePages

BRANCHES, LEAVES = 4, 64


@dataclass
class Coldness:
    """A page stays for `kept_s`, and a batch of reads takes up to `read_s`. `slowness` is by the node's disk."""

    kept_s: float = 0.1
    read_s: float = 0.005
    slowness: dict = field(default_factory=dict)
    reads: int = 0

    def of(self, disk):
        return self.slowness.setdefault(disk, Slowness())


class ColdPages(EvictablePages):
    """Each lookup needs a branch page and then a leaf."""

    def __init__(self, coldness):
        super().__init__()
        self.is_warm = False
        self._coldness = coldness
        self._kept_until = {}

    def missing(self, lookups):
        now, pages, left = asyncio.get_running_loop().time(), set(), []
        for lookup in () if self.is_warm else lookups:
            leaf = crc32(lookup[0]) % LEAVES
            for number in (LEAVES + leaf % BRANCHES, leaf):
                if self._kept_until.get(2 * number, -1) <= now:
                    pages.add(2 * number)  # no two are neighbours
                    left.append(lookup)
                    break
        self.count_checks(len(lookups), has_missed=bool(pages))
        return pages, left

    def read(self, extents):
        self._coldness.reads += len(extents)
        for extent in extents:
            self._kept_until[extent.start] = asyncio.get_running_loop().time() + self._coldness.kept_s

    def evict(self):
        self._kept_until.clear()
        self.suspect()

    def renamed(self, _path):
        pass

    def close(self):
        pass


def _report_bug(message, exc_info):
    """Fail the run if a forecast raises what no store would. A node only loses time by that, so nobody would notice."""
    if not isinstance(exc_info, StoreError | CorruptItem):
        probe._log.error("%s: %r", message, exc_info, exc_info=exc_info)


@contextmanager
def cold_pages(coldness):
    """Make all stores cold that simulated nodes open within the block."""
    lives = count()

    def seams(**parts):
        executor = SimulatedExecutor(Random(next(lives)), slowest=coldness.read_s, slowness=coldness.of(parts["disk"]))
        return Seams(**parts, page_executor=executor, page_faults=count(FAULTS_MIN, FAULTS_MIN).__next__)

    with ExitStack() as patches:
        patches.enter_context(patch.object(cluster, "Seams", seams))
        patches.enter_context(patch.object(lmdb_environment, "FilePages", lambda *_: ColdPages(coldness)))
        patches.enter_context(patch.object(probe._log, "debug", _report_bug))
        pages = cached_property(lambda _: ColdPages(coldness))
        pages.__set_name__(MemoryEnvironment, "pages")
        patches.enter_context(patch.object(MemoryEnvironment, "pages", pages))
        yield coldness
