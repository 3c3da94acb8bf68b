"""What a service's process does at its start and end."""

import asyncio
import ctypes
import errno
import logging
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest

from trizone.cluster.monitoring.log_lines import AUDIT_LOGGER
from trizone.cluster.process import StartError, run_service
from trizone.cluster.runtime import allocator
from trizone.cluster.settings import AutoAdminSettings

SETTINGS = b'cluster_id = "c"\ndata = "d"\n'


@pytest.fixture(autouse=True)
def _root_logger_as_before() -> Iterator[None]:
    root = logging.getLogger()
    handlers, level = list(root.handlers), root.level
    yield
    root.handlers[:] = handlers
    root.setLevel(level)
    logging.getLogger(AUDIT_LOGGER).setLevel(logging.NOTSET)


@pytest.fixture
def config(tmp_path: Path) -> list[str]:
    path = tmp_path / "settings.toml"
    path.write_bytes(SETTINGS)
    return ["--config", str(path)]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_it_cleanly(config: list[str], number: signal.Signals) -> None:
    seen: list[AutoAdminSettings] = []

    async def main(settings: AutoAdminSettings, stop: asyncio.Event) -> None:
        seen.append(settings)
        os.kill(os.getpid(), number)
        await stop.wait()

    assert run_service("autoadmin", AutoAdminSettings, main, config) == 0
    assert seen == [AutoAdminSettings(cluster_id="c", data="d")]


@pytest.mark.parametrize(
    "error",
    [StartError("It cannot start."), OSError(errno.EADDRINUSE, "It cannot start")],
    ids=["a reason of ours", "a taken port"],
)
def test_a_failed_start_is_one_sentence_and_exit_code_2(
    config: list[str], error: Exception, capsys: pytest.CaptureFixture[str]
) -> None:
    async def main(_: AutoAdminSettings, __: asyncio.Event) -> None:
        raise error

    assert run_service("autoadmin", AutoAdminSettings, main, config) == 2
    assert capsys.readouterr().err == "It cannot start.\n"


def test_wrong_settings_are_one_sentence_and_exit_code_2(config: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    async def main(_: AutoAdminSettings, __: asyncio.Event) -> None:
        raise AssertionError("not reached")

    Path(config[1]).write_bytes(SETTINGS + b"colour = 1\n")
    assert run_service("autoadmin", AutoAdminSettings, main, config) == 2
    assert capsys.readouterr().err == f"{config[1]} has a setting that does not exist: colour.\n"


BUFFERS = """
import resource, sys
from trizone.cluster.runtime.allocator import keep_freed_memory
if sys.argv[1] == "kept":
    keep_freed_memory()
def use():
    some = [bytes(1 << 20) + b"x" for _ in range(5)]
use()
before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
for _ in range(20):
    use()
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""


def test_buffers_of_large_messages_are_not_asked_of_the_kernel_each_time() -> None:
    """In a process of its own, since the settings are the process's."""
    if not hasattr(ctypes.CDLL(None), "mallopt"):
        pytest.skip("the C library has no mallopt")
    faults = {
        how: int(
            subprocess.run([sys.executable, "-c", BUFFERS, how], capture_output=True, check=True, text=True).stdout
        )
        for how in ("as it is", "kept")
    }
    assert faults["kept"] < faults["as it is"] / 10, faults


BURST = """
import asyncio, os
from trizone.cluster import process
from trizone.cluster.runtime import allocator
def resident_megabytes():
    return int(open("/proc/self/statm").read().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20
async def main(*_):
    bodies = [b"x" * 60_000 for _ in range(1_000)]
    peak, bodies = resident_megabytes(), bodies[9::10]
    async with asyncio.timeout(20):
        while resident_megabytes() > peak - 40:
            await asyncio.sleep(0.01)
allocator.RELEASE_INTERVAL_S = 0.01
asyncio.run(process._until_signal(None, main))
"""


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "malloc_trim"), reason="the C library has no malloc_trim")
def test_a_service_returns_the_memory_of_a_burst() -> None:
    done = subprocess.run([sys.executable, "-c", BURST], capture_output=True, check=False, text=True)
    assert done.returncode == 0, done.stderr


AFTER_A_BURST = """
import os, sys, threading, lmdb
from trizone.cluster.runtime import allocator
def resident_megabytes():
    allocator.malloc_trim(0)
    return int(open("/proc/self/statm").read().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20
def burst():
    return [b"x" * 60_000 for _ in range(200)][-1]
def in_a_thread():
    thread = threading.Thread(target=burst)
    thread.start()
    thread.join()
def before_stores_open():
    kept.append(burst())
    for number in range(5):
        with allocator.separate_mappings():
            kept.append(lmdb.open(f"{sys.argv[2]}/{number}", sync=False, lib_version=1))
allocator.keep_freed_memory()
kept, before = [], resident_megabytes()
globals()[sys.argv[1]]()
print(resident_megabytes() - before)
"""


@pytest.mark.skipif(not hasattr(ctypes.CDLL(None), "malloc_trim"), reason="the C library has no malloc_trim")
@pytest.mark.parametrize("when", ["in_a_thread", "before_stores_open"])
def test_a_burst_of_12_megabytes_leaves_nothing_resident(when, tmp_path) -> None:
    assert int(subprocess.check_output([sys.executable, "-c", AFTER_A_BURST, when, tmp_path])) <= 3


@pytest.mark.parametrize(("cost", "interval"), [(0.002, 30), (0.1, 100)])
async def test_a_heap_that_is_slow_to_trim_is_trimmed_less_often(cost, interval) -> None:
    with (
        patch.object(allocator, "malloc_trim"),
        patch("time.thread_time", side_effect=[0, cost]),
        patch.object(asyncio.get_running_loop(), "call_later") as call_later,
    ):
        allocator.release_freed_memory()
    call_later.assert_called_once_with(interval, allocator.release_freed_memory)
