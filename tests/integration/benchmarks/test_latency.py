"""The latency benchmark keeps its arrival rate, reports what it measured, and runs every activity."""

import asyncio
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from bench.harness.devices import DeviceReading, read_device
from bench.latency.activities import ACTIVITIES
from bench.latency.clients import Sample, arriving
from bench.latency.report import Round, comparison_table, latency_table, speed_table, stall_table
from bench.latency.stalls import find_stalls
from bench.pairs import ROOT


def _round(get_ms: float, seconds: float = 1.0) -> Round:
    gets = [Sample("get", 0, get_ms / 1e3, has_failed=False)] * 2 + [Sample("get", 0, 0.001, has_failed=False)] * 98
    return Round(seconds, 20_000_000, 1.5, {"router": 50e6}, [*gets, Sample("put", 0, 0.004, has_failed=True)])


def test_the_tables_relate_latency_to_calm_and_to_the_other_version() -> None:
    new = {"calm": [_round(2)], "split": [_round(5, seconds=4), _round(8, seconds=2)]}
    old = {"calm": [_round(2)], "split": [_round(80, seconds=6)]}
    assert "| split | 1.0 | 8.0 | 4.00 | 8.0 | 4.0 | 4.0 | 1.00 | 4.0 | 202 | 2 |" in latency_table("new", new)
    assert "| split | 3.0 | 7.5 | 5.0 | 10.0 | 1.5 | 50 | 0 | 0 |" in speed_table("new", new)
    assert "| split | 0.10 | 1.00 | 0.50 | 2.25 |" in comparison_table("new / old", new, old)


def test_the_disks_own_stalls_are_told_from_ours_and_from_an_idle_or_busy_disk() -> None:
    idle = [(0.0, 0, 1, 0), (1.0, 0, 1, 0)]
    busy = [(2.0, 5, 2, 0), (2.2, 5, 3, 0)]
    hanging = [(3.0, 1, 4, 0), (3.3, 1, 4, 0), (3.32, 0, 5, 4096)]
    flooded = [(4.0, 9, 5, 4096), (4.2, 9, 5, 4096), (4.22, 0, 6, 100_000_000)]
    stalls = list(find_stalls([DeviceReading(*each) for each in idle + busy + hanging + flooded]))
    puts = [Sample("put", 2.99, 0.33, has_failed=False), Sample("put", 4.0, 0.22, has_failed=False)]
    found = {"calm": [_round(2)], "import": [Round(5, 0, 0, {}, puts, stalls)]}
    assert "| import | 1 | 200 | 1 | 300 | 330.0 | 220.0 | 55.00 |" in stall_table("new", found)


@pytest.mark.extended
async def test_requests_keep_arriving_while_none_is_answered() -> None:
    held: list[asyncio.StreamWriter] = []
    enough, loop = asyncio.Event(), asyncio.get_running_loop()
    is_stalled = False

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while await reader.read(4096):
            if is_stalled:
                held.append(writer)
                if len(held) == 30:
                    enough.set()
                await enough.wait()
            writer.write(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")
        writer.close()

    def measure(port: int) -> list[Sample]:
        nonlocal is_stalled
        with arriving(f"http://127.0.0.1:{port}", rate=100, seed=1) as samples:
            is_stalled = True
            asyncio.run_coroutine_threadsafe(enough.wait(), loop).result(timeout=30)
        return samples

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        samples = await asyncio.to_thread(measure, server.sockets[0].getsockname()[1])
    first, last = min(samples, key=lambda each: each.due_at), sorted(each.due_at for each in samples)[9]
    assert first.due_at + first.seconds > last
    assert not any(each.has_failed for each in samples)


@pytest.mark.slow
def test_every_activity_is_measured() -> None:
    command = [sys.executable, "-m", "bench.latency", "--megabytes", "1", "--seconds", "0.2", "--turns"]
    lines = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    rows = [line.split()[1] for line in lines if line.startswith("| ")]
    tables = 3 if read_device(Path(tempfile.gettempdir())) else 2
    assert [name for name in rows if name in ACTIVITIES] == tables * list(ACTIVITIES)
