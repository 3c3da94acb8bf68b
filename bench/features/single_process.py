"""Start, memory and resets of the test server: python -m bench.features.single_process"""

import argparse
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from urllib.request import urlopen

from bench.harness.calls import call, prepare
from bench.harness.requests import key_of
from bench.harness.server import READY, exiting_on_sigterm, megabytes

MODES = ("--single-process", "--ephemeral")


@contextmanager
def _server(mode: str) -> Iterator[tuple[str, list[int]]]:
    command = [sys.executable, "-m", "trizone", "up", "--port", "0", mode]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as up:
        try:
            assert up.stdout is not None
            endpoint = up.stdout.readline().removeprefix(READY).split()[0]
            yield endpoint, [up.pid, *map(int, Path(f"/proc/{up.pid}/task/{up.pid}/children").read_text().split())]
        finally:
            up.terminate()


def _use(endpoint: str) -> None:
    prepare(endpoint, "orders")
    call(endpoint, "PutItem", {"TableName": "orders", "Item": key_of(1)})


def _start(mode: str) -> tuple[float, float]:
    """Seconds until it is ready, and MiB once it has a table."""
    began = time.monotonic()
    with _server(mode) as (endpoint, pids):
        seconds = time.monotonic() - began
        _use(endpoint)
        return seconds, megabytes(pids)


def _resets(count: int) -> None:
    with _server(MODES[0]) as (endpoint, pids):
        seconds = []
        for number in range(1, count + 1):
            _use(endpoint)
            began = time.monotonic()
            urlopen(f"{endpoint}/trizone/reset", b"").close()
            seconds.append(time.monotonic() - began)
            if number % max(1, count // 10) == 0:
                files = len(list(Path(f"/proc/{pids[0]}/fd").iterdir()))
                print(f"{number} resets: {megabytes(pids):.1f} MiB, {files} files, {1000 * median(seconds):.0f} ms")


@exiting_on_sigterm()
def main() -> None:
    """Read the options and measure."""
    parser = argparse.ArgumentParser(prog="python -m bench.features.single_process", description=__doc__)
    parser.add_argument("--turns", type=int, default=9, help="(9)")
    parser.add_argument("--resets", type=int, default=2_000, help="each after a CreateTable and a put (2000)")
    options = parser.parse_args()
    turns = [[_start(mode) for mode in MODES] for _ in range(options.turns)]
    for mode, results in zip(MODES, zip(*turns, strict=True), strict=True):
        seconds, memory = map(median, zip(*results, strict=True))
        print(f"{mode}: {seconds:.2f} s, {memory:.0f} MiB")
    print(f"ratio of the starts: {median(single[0] / ephemeral[0] for single, ephemeral in turns):.2f}")
    _resets(options.resets)


if __name__ == "__main__":
    main()
