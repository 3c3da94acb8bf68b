"""A cluster with three replicas in one thread, which learns nothing about the machine and counts its I/O."""

import asyncio
import os
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any, Final
from unittest.mock import patch

import trizone
from bench.cost.counts import CostError
from bench.cost.workloads import CREDENTIALS, REGION, STARTED_AT, ClusterSetup
from trizone.cluster.net.memory_transport import MemoryServer, _Pipe
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.disk import Volume
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.local_disk import UnsyncedDisk, UnsyncedFile
from trizone.dynamo.access.user import User
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_store import LmdbStore

if Path(trizone.__path__[0], "testing").is_dir():
    from trizone.testing.embedded import services
else:  # the measured checkout is release 0.4.0 or older
    from trizone.launcher import services  # type: ignore[import-not-found,no-redef]

SEED: Final = 1
CONNECTIONS: Final = 64
REPLY_TIMEOUT_S: Final = 10.0
BLOCK_BYTES: Final = 4_096
SEGMENT_BYTES: Final = 64 << 20
BLOCKS: Final = 1 << 24
POLICY: Final = '{"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}'


class _VirtualClock(SystemClock):
    """Follows the virtual loop. Unlike the simulation's clock, it fits the interface of any measured checkout."""

    def boottime(self) -> float:
        return 1_000.0 + asyncio.get_running_loop().time()

    def wall(self) -> float:
        return STARTED_AT + asyncio.get_running_loop().time()


def _seeded_random() -> SimpleNamespace:
    random = Random(SEED)
    return SimpleNamespace(below=random.randrange, bytes=random.randbytes)


def hide_machine(patches: ExitStack) -> None:
    """Replace randomness, threads, and all that the services could learn of the process and its file system."""
    empty_disk = os.statvfs_result((BLOCK_BYTES, BLOCK_BYTES, BLOCKS, BLOCKS, BLOCKS, 0, 0, 0, 0, 255))
    replacements: list[tuple[object, str, Callable[..., object]]] = [
        (services, "SystemRandom", _seeded_random),
        (services, "ThreadExecutor", lambda _name: InlineExecutor()),
        (asyncio.get_running_loop(), "run_in_executor", _run_without_thread),
        (os, "getpid", lambda: 1),
        (os, "statvfs", lambda _path: empty_disk),
        (UnsyncedDisk, "volume", lambda _disk, _path: Volume("volume", BLOCKS * BLOCK_BYTES)),
        (UnsyncedDisk, "boot_id", lambda _disk: "boot"),
        (UnsyncedDisk, "mount_id", lambda _disk, _path: "mount"),
        (UnsyncedFile, "allocate", lambda file, length: file.truncate(max(length, file.size()))),
    ]
    for owner, name, replacement in replacements:
        patches.enter_context(patch.object(owner, name, replacement))
    # The counts are those of a node under lasting load, whose segments have grown. Up to 0.6.0 they begin that large.
    with suppress(AttributeError):
        patches.enter_context(patch("trizone.storagenode.log.segment_sizes.FIRST_LOG_SEGMENT_BYTES", SEGMENT_BYTES))
    # These loops run by the clock, and would be charged to whichever workload they meet. Up to 0.7.0, neither ran here.
    for loop in ("checkpointing.Checkpointing.run_checks", "compactor.Compactor.run"):
        with suppress(AttributeError, ImportError):
            patches.enter_context(patch(f"trizone.storagenode.upkeep.{loop}", lambda _: asyncio.Event().wait()))


def _run_without_thread(_executor: object, function: Callable[..., object], *arguments: object) -> asyncio.Task[object]:
    return asyncio.create_task(InlineExecutor().run(lambda: function(*arguments)))


def count_io(patches: ExitStack) -> Counter[str]:
    """Return a counter that from now on gets all messages, syncs and writes."""
    counts: Counter[str] = Counter()

    def count_calls(owner: type, name: str, calls: str, size: str = "") -> None:
        """Count a method's calls as `calls`, and the length of their last arguments as `size`."""
        method = getattr(owner, name)

        def counted(*arguments: Any) -> Any:
            result = method(*arguments)
            if result is not False:  # a full pipe refuses a message
                counts[calls] += 1
                if size:
                    counts[size] += len(arguments[-1])
            return result

        patches.enter_context(patch.object(owner, name, counted))

    count_calls(_Pipe, "put_at_once", "messages", "message_bytes")
    count_calls(MemoryServer, "answer", "messages", "message_bytes")
    count_calls(UnsyncedFile, "write_at", "writes", "written_bytes")
    count_calls(UnsyncedFile, "sync", "syncs")
    count_calls(UnsyncedDisk, "sync_directory", "syncs")
    count_calls(LmdbStore, "sync", "syncs")
    count_calls(Environment, "write", "store_commits")
    return counts


def make_cluster(setup: ClusterSetup, folder: Path) -> services.Services:
    """Return a cluster with the settings of `trizone up` on a small machine, apart from those of `setup`."""
    cluster = services.Services(
        REGION,
        folder,
        clock=_VirtualClock(),
        credentials=CREDENTIALS if setup.is_signed else None,
        admin_settings={"leaders": setup.leaders, "partitions_per_table": setup.partitions},
        second_follower_delay=0.02,
        log_segment_bytes=SEGMENT_BYTES,
    )
    if setup.is_signed:  # no policy would be evaluated for the admin that `credentials` makes
        cluster._known_keys = [services.KnownKey(User("user", 0.0, policies={"tables": POLICY}), *CREDENTIALS)]
    return cluster


class _Socket(asyncio.Transport):
    """The router's end of a connection. With a real socket, the kernel would decide which requests share a batch."""

    def __init__(self, on_reply: Callable[[bytes], None]) -> None:
        super().__init__({"peername": ("127.0.0.1", 50_000)})
        self._on_reply = on_reply

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self._on_reply(bytes(data))

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return False


class Clients:
    """Connections to the router's HTTP server."""

    def __init__(self, cluster: services.Services) -> None:
        self._replies: list[bytes] = []
        self._connections = [cluster.router._http() for _ in range(CONNECTIONS)]
        for connection in self._connections:
            connection.connection_made(_Socket(self._replies.append))

    async def send(self, wave: Sequence[bytes], pause_s: float) -> list[bytes]:
        """Send each request on its own connection, and return the replies once all have succeeded. Raises CostError."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + REPLY_TIMEOUT_S
        self._replies.clear()
        for number, request in enumerate(wave):
            loop.call_soon(self._connections[number].data_received, request)
        while len(self._replies) < len(wave):
            if loop.time() > deadline:
                raise CostError("A request got no reply.")
            await asyncio.sleep(pause_s)
        for reply in self._replies:
            if not reply.startswith(b"HTTP/1.1 200"):
                raise CostError(f"A request failed: {reply.decode()}")
        return self._replies.copy()

    def close(self) -> None:
        """Tell the router that the clients have gone."""
        for connection in self._connections:
            connection.connection_lost(None)
