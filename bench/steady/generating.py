"""Builds and runs the generator, and reads its trace."""

import atexit
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from bench.gigabytes.items import WrongItemsError
from bench.harness.access import access_to
from bench.harness.etcd import Etcd
from bench.harness.load import Measured
from bench.steady.items import TABLE, VersionedItems
from bench.steady.loads import Load

SOURCE = Path(__file__).with_name("generator")
BUILD_ENVIRONMENT = {"CGO_ENABLED": "0", "GOPROXY": "off", "GOTOOLCHAIN": "local"}
"""The build needs neither a C compiler nor the network."""
MEMORY_FOLDER = "/dev/shm"
"""For the trace, so that the generator never waits for the disk that it keeps busy."""
WRONG_ITEM_STATUS = 3
FILLING_CONNECTIONS = 16


class Sample(NamedTuple):
    """One request. Its `seconds` count from `due_at`, on the monotonic clock that all processes share.

    They include its retries: after the server's `refusals`, and after `reconnections`.
    """

    kind: str
    due_at: float
    seconds: float
    refusals: int
    reconnections: int


@dataclass
class Trace:
    """A running generator's process id, and its requests once it has stopped."""

    pid: int
    samples: list[Sample] = field(default_factory=list)

    def due_between(self, began: float, ended: float) -> list[Sample]:
        """Return the requests that were due in this time, however late their answers came."""
        return [each for each in self.samples if began <= each.due_at < ended]

    def answered_between(self, began: float, ended: float) -> list[Sample]:
        """Return the requests whose answers came in this time. They are fewer than were due if the server lags."""
        return [each for each in self.samples if began <= each.due_at + each.seconds < ended]


def latencies(samples: Sequence[Sample], kind: str) -> Measured:
    """Return the latencies of the gets or the puts."""
    return Measured([each.seconds for each in samples if each.kind == kind])


@cache
def program() -> Path:
    """Return the generator, which the first call builds. Exit if that fails."""
    folder = tempfile.mkdtemp(prefix="trizone-generator-")
    atexit.register(shutil.rmtree, folder)
    command = ["go", "build", "-buildvcs=false", "-o", folder]
    try:
        subprocess.run(command, cwd=SOURCE, env=os.environ | BUILD_ENVIRONMENT, check=True)
    except OSError, subprocess.CalledProcessError:
        sys.exit("Install Go 1.27 or later, which builds the load generator.")
    return Path(folder, SOURCE.name)


def flags_for_endpoint(endpoint: str) -> list[str]:
    """Return the generator's flags for a server of DynamoDB's API on 127.0.0.1."""
    flags = [f"-port={urlsplit(endpoint).port}", f"-table={TABLE}"]
    if access := access_to(endpoint):
        flags += [f"-authority={access.authority}", f"-access-key={access.key.access_key}"]
        flags += [f"-secret={access.key.secret}"]
    return flags


def flags_for_etcd(etcd: Etcd) -> list[str]:
    """Return the generator's flags for etcd's present leader, with a new token."""
    flags = ["-etcd", f"-port={urlsplit(etcd.leader()).port}"]
    if etcd.authority:
        flags += [f"-authority={etcd.authority}", f"-secret={etcd.new_token()}"]
    return flags


def fill(server_flags: Sequence[str], items: VersionedItems, count: int) -> None:
    """Put the first version of so many items. Raises ConnectionError."""
    command = [*_command(server_flags, items, count), "-fill", f"-connections={FILLING_CONNECTIONS}"]
    ended = subprocess.run(command, stderr=subprocess.PIPE, text=True)
    _raise_for(ended.returncode, ended.stderr)


@contextmanager
def generating(
    flags: Sequence[str], items: VersionedItems, count: int, load: Load, warm_up_s: float = 0.0
) -> Iterator[Trace]:
    """Send a load to the first `count` items during the block, and then fill in the trace.

    Raises WrongItemsError for a stale, wrong or missing item, and ConnectionError if a request fails for good.
    """
    pipe = subprocess.PIPE
    with tempfile.NamedTemporaryFile("r", prefix="trizone-trace-", dir=MEMORY_FOLDER) as lines:
        command = [*_command(flags, items, count), *load.flags(), f"-trace={lines.name}"]
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:
            try:
                assert process.stdout is not None
                trace = Trace(process.pid)
                if process.stdout.readline():
                    time.sleep(warm_up_s)
                    yield trace
                _, complaint = process.communicate()
            finally:
                process.kill()
        _raise_for(process.returncode, complaint)
        trace.samples += map(_sample, lines)


def _command(flags: Sequence[str], items: VersionedItems, count: int) -> list[str]:
    return [str(program()), *flags, f"-versions={items.versions_path}", f"-text={items.text_path}", f"-items={count}"]


def _raise_for(status: int, complaint: str) -> None:
    if status == WRONG_ITEM_STATUS:
        raise WrongItemsError(complaint.strip())
    if status:
        raise ConnectionError(complaint.strip() or f"The generator ended with status {status}.")


def _sample(line: str) -> Sample:
    kind, due_ns, latency_ns, refusals, reconnections = line.split()
    return Sample(sys.intern(kind), int(due_ns) / 1e9, int(latency_ns) / 1e9, int(refusals), int(reconnections))
