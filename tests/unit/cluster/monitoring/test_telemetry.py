"""Logs, metrics and the status server."""

import asyncio
import json
import logging
import threading
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import Mock

import pytest
from prometheus_client import CollectorRegistry, Counter

from trizone.cluster.monitoring.log_lines import ConsoleFormatter, JsonFormatter, request_id
from trizone.cluster.monitoring.status_server import HEAD_BYTES_MAX, StatusServer
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.runtime.loop_delay import PERIOD_SECONDS, LoopDelay


def _record(message: str, *arguments: object, **extra: object) -> logging.LogRecord:
    record = logging.getLogger("test").makeRecord(
        "test.logger", logging.WARNING, "file", 1, message, arguments, None, extra=extra
    )
    record.created = 1_700_000_000.5
    return record


def test_a_json_line_holds_what_the_caller_gave() -> None:
    line = json.loads(JsonFormatter("router").format(_record("took %d ms", 7, table="a", path=Path("x"))))
    assert line == {
        "time": "2023-11-14T22:13:20.500Z",
        "level": "warning",
        "service": "router",
        "logger": "test.logger",
        "message": "took 7 ms",
        "table": "a",
        "path": "x",
    }


@pytest.mark.parametrize("formatter", [JsonFormatter("router"), ConsoleFormatter("router")])
def test_a_line_carries_the_request_and_the_exception(formatter: logging.Formatter) -> None:
    token = request_id.set("REQUEST7")
    try:
        raise ValueError("on purpose")
    except ValueError as error:
        record = _record("failed")
        record.exc_info = (ValueError, error, error.__traceback__)
        line = formatter.format(record)
    finally:
        request_id.reset(token)
    assert "REQUEST7" in line
    assert "ValueError: on purpose" in line
    assert "REQUEST7" not in formatter.format(_record("another"))


def test_a_console_line_reads_from_left_to_right() -> None:
    line = ConsoleFormatter("router").format(_record("took %d ms", 7, table="a"))
    assert line == "2023-11-14T22:13:20.500Z warning router took 7 ms table=a"


async def test_a_process_tells_of_itself() -> None:
    names = {family.name for family in process_registry().collect()}
    assert {"process_cpu_seconds", "process_resident_memory_bytes", "process_open_fds"} <= names
    assert "trizone_loop_delay_seconds" in names


async def test_a_loop_that_was_held_up_says_so() -> None:
    delay = LoopDelay()
    held = threading.Event()
    held.wait(PERIOD_SECONDS + 0.1)  # blocks the loop past the time at which its timer was due
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    families = {family.name: family.samples[0].value for family in delay.collect()}
    assert families["trizone_loop_delay_timers"] == 1
    assert families["trizone_loop_delay_seconds_max"] >= 0.1
    assert {family.name: family.samples[0].value for family in delay.collect()} == families  # a second scraper


def test_the_longest_delay_is_kept_for_a_minute(monkeypatch: pytest.MonkeyPatch) -> None:
    loop = Mock()
    loop.time.return_value = 0.0
    monkeypatch.setattr(asyncio, "get_running_loop", lambda: loop)
    delay, longest = LoopDelay(), {}
    for late in [2.0] + [0.0] * 300:
        due, ring = loop.call_at.call_args.args
        loop.time.return_value = due + late
        ring()
        longest[due + late] = list(delay.collect())[-1].samples[0].value
    assert (longest[3], longest[62], longest[63]) == (2, 2, 0)


class Readiness:
    """Answers as it is told."""

    ready = False

    def __call__(self) -> bool:
        return self.ready


@pytest.fixture
async def served() -> AsyncIterator[tuple[StatusServer, Readiness]]:
    registry = CollectorRegistry()
    Counter("things", "Things.", registry=registry).inc(3)
    readiness = Readiness()
    server = StatusServer(registry, readiness)
    await server.start("127.0.0.1:0")
    yield server, readiness
    await server.stop()


async def _exchange(server: StatusServer, request: bytes) -> tuple[int, bytes]:
    host, _, port = server.address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(request)
    answer = await reader.read()
    writer.close()
    head, _, body = answer.partition(b"\r\n\r\n")
    assert b"Content-Length: %d\r\n" % len(body) in head + b"\r\n"
    return int(head.split()[1]), body


async def test_metrics_and_health(served: tuple[StatusServer, Readiness]) -> None:
    server, readiness = served
    status, body = await _exchange(server, b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n")
    assert status == 200
    assert b"things_total 3.0\n" in body
    assert (await _exchange(server, b"GET /healthz HTTP/1.1\r\n\r\n"))[0] == 200
    assert (await _exchange(server, b"GET /readyz HTTP/1.1\r\n\r\n"))[0] == 503
    readiness.ready = True
    assert (await _exchange(server, b"GET /readyz?verbose HTTP/1.1\r\n\r\n"))[0] == 200


@pytest.mark.parametrize(
    ("request_bytes", "status"),
    [
        (b"GET /else HTTP/1.1\r\n\r\n", 404),
        (b"POST /metrics HTTP/1.1\r\n\r\n", 405),
        (b"nonsense\r\n\r\n", 400),
        (b"x" * (2 * HEAD_BYTES_MAX), 400),
    ],
)
async def test_other_requests_get_an_error_status(
    served: tuple[StatusServer, Readiness], request_bytes: bytes, status: int
) -> None:
    assert (await _exchange(served[0], request_bytes))[0] == status


async def test_a_taken_port_is_an_os_error(served: tuple[StatusServer, Readiness]) -> None:
    with pytest.raises(OSError, match="the port is in use"):
        await StatusServer(CollectorRegistry(), Readiness()).start(served[0].address)


async def test_only_the_synced_probe_waits_for_replicas() -> None:
    reason = "two replicas lag"
    server = StatusServer(process_registry(), lambda: True, lambda: reason)
    await server.start("127.0.0.1:0")
    assert (await _exchange(server, b"GET /readyz HTTP/1.1\r\n\r\n"))[0] == 200
    assert (await _exchange(server, b"GET /readyz?synced HTTP/1.1\r\n\r\n"))[0] == 503
    reason = ""
    assert (await _exchange(server, b"GET /readyz?synced HTTP/1.1\r\n\r\n"))[0] == 200
    await server.stop()


async def test_only_the_connected_probe_asks_for_peers() -> None:
    reasons = ["", "no storage node answers"]

    async def isolation() -> str:
        return reasons.pop()

    server = StatusServer(process_registry(), lambda: True, isolation=isolation)
    await server.start("127.0.0.1:0")
    forms = (b"", b"?synced", b"?connected", b"?connected")
    answers = [(await _exchange(server, b"GET /readyz%b HTTP/1.1\r\n\r\n" % form))[0] for form in forms]
    assert answers == [200, 200, 503, 200]
    await server.stop()


async def test_an_unknown_form_of_readiness_is_served_and_logged_once(
    served: tuple[StatusServer, Readiness], caplog: pytest.LogCaptureFixture
) -> None:
    server, readiness = served
    readiness.ready = True
    for query in (b"", b"synced&connected=1", b"conected", b"conected"):
        assert await _exchange(server, b"GET /readyz?%b HTTP/1.1\r\n\r\n" % query) == (200, b"ready\n")
    (warning,) = caplog.messages
    assert "conected" in warning
    for number in range(20):
        await _exchange(server, b"GET /readyz?%d HTTP/1.1\r\n\r\n" % number)
    assert len(caplog.messages) < 10
