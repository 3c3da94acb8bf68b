"""One run of one case at one size: the case prepares its input, and then measures one load, command or job."""

import os
import random
import resource
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import count, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import uvloop

from bench.harness import load
from bench.harness.access import access_to
from bench.harness.requests import http_request
from bench.harness.server import cpu_seconds, settle
from bench.width.clusters import REGIONS, CaseError, RunningCluster, Setup
from bench.width.shapes import Shapes

GROWTH = 10
SMALLEST_SHARE = 0.8
"""A seed only shrinks a case's size, so that the large input stays within DynamoDB's limits."""
REST_S = 0.2
"""Followers and stores finish a write after its answer."""
_SIGNS_OF_FAILURE = (b'"Error":', b'"PutRequest":', b'"DeleteRequest":', b'"UnprocessedKeys":{"')
"""A batch has the status 200 even if it has left members undone."""


class Pace(NamedTuple):
    """How a load is sent: for `seconds` or up to `requests_max` requests, after `warm_up` requests."""

    seconds: float
    connections: int
    requests_max: int
    warm_up: int


@dataclass
class Sample:
    """The CPU beyond the idle cluster's that `units` requests, items or tables took, and when. Times are monotonic."""

    units: float
    began: float = 0.0
    ended: float = 0.0
    cpu_s: float = 0.0


class Case(NamedTuple):
    """A feature to time. `size` is the most that the small input has, or 0 if the case has only one input.

    `plain` names the case that it is compared with, and `unit` what its figures count.
    """

    name: str
    run: Callable[[Trial], None]
    size: int = 0
    plain: str = "put"
    setup: Setup = Setup.DEFAULT
    unit: str = "request"

    def sizes(self, seed: int) -> tuple[int, ...]:
        """Return the sizes of its inputs, the smallest first."""
        if not self.size:
            return (0,)
        small = round(self.size * random.Random(f"{seed} {self.name}").uniform(SMALLEST_SHARE, 1))
        return small, GROWTH * small

    def sample(self, cluster: RunningCluster, size: int, seed: int, pace: Pace) -> Sample:
        """Run it once. Raises CaseError and OSError."""
        with TemporaryDirectory(prefix="trizone-width-") as folder:
            trial = Trial(cluster, size, seed, Shapes(f"{seed} {self.name} {size}"), pace, Path(folder))
            self.run(trial)
        assert trial.sample is not None, f"{self.name} measures nothing"
        return trial.sample


@dataclass
class Trial:
    """What a case works with. `folder` is for its files, and is the current folder of its commands."""

    cluster: RunningCluster
    size: int
    seed: int
    shapes: Shapes
    pace: Pace
    folder: Path
    sample: Sample | None = None
    _cpu_before_s: float = 0.0

    @contextmanager
    def measuring(self, units: int = 0, *, counts_idle: bool = False) -> Iterator[Sample]:
        """Measure the CPU of the cluster and of commands, from the block's start until the cluster is at rest."""
        idle_cores = self.cluster.idle_cores()
        settle(self.cluster.pids, idle_cores)
        sample = Sample(units)
        self._begin(sample)
        yield sample
        time.sleep(REST_S)
        settle(self.cluster.pids, idle_cores)
        sample.ended = time.monotonic()
        idle_s = 0.0 if counts_idle else idle_cores * (sample.ended - sample.began)
        sample.cpu_s = max(0.0, self._cpu_seconds() - self._cpu_before_s - idle_s)
        self.sample = sample

    def send(
        self,
        operation: str,
        body_of: Callable[[int], dict[str, Any]],
        *,
        at_most: int = sys.maxsize,
        is_refused: bool = False,
        service: str = "DynamoDB",
    ) -> None:
        """Measure a closed loop of the requests `body_of(0)`, `body_of(1)` and so on.

        Raises CaseError unless all succeed, or with `is_refused` unless all fail.
        """
        requests = (self._encoded(operation, body_of(serial), service) for serial in range(at_most))
        self._sent(operation, load.all_of(list(islice(requests, self.pace.warm_up))), is_refused)
        with self.measuring() as sample:
            after_handshakes = partial(self._begin, sample)
            timed = load.for_seconds(islice(requests, self.pace.requests_max), self.pace.seconds, after_handshakes)
            sample.units = self._sent(operation, timed, is_refused)

    def repeat(self, exchange: Callable[[int], int]) -> None:
        """Measure `exchange(0)`, `exchange(1)` and so on, each of which returns how many requests it has sent."""
        answered = map(exchange, count())
        sum(islice(answered, self.pace.warm_up))
        with self.measuring() as sample:
            timed = load.for_seconds(islice(answered, self.pace.requests_max), self.pace.seconds)
            sample.units = sum(iter(timed, None))

    def command(self, *arguments: object) -> None:
        """Run a command of the cluster's version to its end. Raises CaseError if it fails."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        environment |= {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_REGION": REGIONS[0]}
        environment |= {"AWS_EC2_METADATA_DISABLED": "true", "PYTHONPATH": str(self.cluster.source)}
        command = [sys.executable, "-m", "trizone", *map(str, arguments)]
        run = partial(subprocess.run, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if (done := run(command, cwd=self.folder, env=environment)).returncode:
            raise CaseError(f"trizone {arguments[0]} ended with {done.returncode}: {done.stderr.strip()}")

    def _begin(self, sample: Sample) -> None:
        sample.began, self._cpu_before_s = time.monotonic(), self._cpu_seconds()

    def _cpu_seconds(self) -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return cpu_seconds(self.cluster.pids) + commands.ru_utime + commands.ru_stime

    def _encoded(self, operation: str, body: dict[str, Any], service: str) -> bytes:
        request = http_request(self.cluster.endpoint, operation, body, service=service)
        return access.sign(request) if (access := access_to(self.cluster.endpoint)) else request

    def _sent(self, operation: str, next_request: Callable[[], bytes | None], is_refused: bool) -> int:
        """Send the requests, check their answers, and return their number."""
        measured = uvloop.run(load.run(self.cluster.endpoint, next_request, self.pace.connections, _is_complete))
        succeeded, failed = len(measured.latencies), measured.errors
        if succeeded if is_refused else failed:
            answer = measured.last_error[:300].decode(errors="replace")
            raise CaseError(f"{operation} succeeded {succeeded} times and failed {failed} times. {answer}")
        return succeeded + failed


def _is_complete(answer: bytes) -> bool:
    return not any(sign in answer for sign in _SIGNS_OF_FAILURE)
