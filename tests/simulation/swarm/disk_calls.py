"""Shows each call of a simulated process to its disk to hooks that may fail it, LMDB's and auto-admin's included."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from errno import ENOSPC
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple
from unittest.mock import patch

import lmdb

from tests.simulation.harness.cluster import Member, SimulatedCluster
from tests.support.power_cuts import PowerCutDisk
from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.process import current_process
from trizone.autoadmin.consensus.state import MemoryState

STORES: Final = "stores"
FILES: Final = "log and other files"
STATE: Final = "auto-admin's state"


class DiskCall(NamedTuple):
    """A machine is about to do `operation` on `STORES`, `FILES` or `STATE`."""

    machine: Member
    target: str
    operation: str


class DiskCalls:
    """Each of `hooks` sees every call, and may raise OSError. The calls of faults and checkers pass unseen."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.hooks: list[Callable[[DiskCall], None]] = []
        self._cluster = cluster
        self._machines = {member.name: member for member in cluster.members}

    @contextmanager
    def watch(self) -> Iterator[None]:
        """Intercept the calls, as long as this holds."""
        announced = (
            (SimulatedDisk, "check", FILES, lambda operation, _path: operation),
            (SimulatedDisk, "remove", FILES, lambda _path: "remove"),
            (SimulatedDisk, "rename", FILES, lambda _source, _target: "rename"),
            (PowerCutDisk, "open", STORES, lambda _path, create=False: "create" if create else "read"),
            (MemoryState, "write", STATE, lambda _write: "commit"),
        )
        with ExitStack() as patches:
            for owner, name, target, operation_of in announced:
                method = self._announcing(getattr(owner, name), target, operation_of)
                patches.enter_context(patch.object(owner, name, method))
            patches.enter_context(patch("lmdb.open", partial(self._open_lmdb, lmdb.open)))
            for disk in (node.store_disk for node in self._cluster.nodes):
                disk.before = lambda operation, _path: self._before(STORES, operation)
            yield

    def _announcing(self, method: Callable[..., Any], target: str, operation_of: Callable[..., str]) -> Any:
        def announced(owner: object, *arguments: Any, **options: Any) -> Any:
            self._before(target, operation_of(*arguments, **options))
            return method(owner, *arguments, **options)

        return announced

    def _before(self, target: str, operation: str) -> None:
        if self.hooks and (process := current_process()) is not None and not process.dying:
            for hook in list(self.hooks):
                hook(DiskCall(self._machines[process.name], target, operation))

    def _open_lmdb(self, open_: Callable[..., lmdb.Environment], path: str, **options: Any) -> _FailingEnvironment:
        """An environment that outlived its process would crash on the files that a power cut leaves."""
        self._before_lmdb("open")
        environment = open_(path, **options)
        for node in self._cluster.nodes:  # by its path, since a fault that writes a row may open it too
            if Path(path).is_relative_to(node.folder):
                node.open_files.callback(environment.close)
        return _FailingEnvironment(environment, self._before_lmdb)

    def _before_lmdb(self, operation: str) -> None:
        try:
            self._before(STORES, operation)
        except OSError as error:
            failure = (lmdb.DiskError if error.errno == ENOSPC else lmdb.Error)(f"{operation}: {error.strerror}")
            failure.code = error.errno
            raise failure from None


class _FailingEnvironment:
    """A real environment. `before` precedes its commits and its syncs."""

    def __init__(self, real: lmdb.Environment, before: Callable[[str], None]) -> None:
        self._real, self._before = real, before

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)

    def begin(self, *, write: bool = False, buffers: bool = False) -> Any:
        return self._writing() if write else self._real.begin(buffers=buffers)

    def sync(self, force: bool) -> None:
        self._before("sync")
        self._real.sync(force)

    @contextmanager
    def _writing(self) -> Iterator[lmdb.Transaction]:
        with self._real.begin(write=True) as writing:
            yield writing
            self._before("commit")
