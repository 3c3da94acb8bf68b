"""A node reports all of itself only when there is news, and now and then."""

import asyncio
from collections import deque

import pytest

from tests.support.builders.node import LoneNode, receive
from tests.support.fakes.router import ManualClock
from tests.support.samples.partition import TABLE
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.net.transport import Handlers, Stream
from trizone.cluster.wire import node_pb2
from trizone.dynamo.table import encode_table
from trizone.storagenode.control.admin_session import METHOD, WHOLE_INTERVALS
from trizone.storagenode.control.reports import DISK_STEP
from trizone.storagenode.state.commands.codec import encode_schema


def node_with_two_replicas(network: MemoryNetwork) -> LoneNode:
    """Return a node that reports to admin:1 without a pause."""
    node = LoneNode(
        clock=ManualClock(), transport=MemoryTransport(network), auto_admins=("admin:1",), report_interval=0.0
    )
    node.follower(1)
    node.follower(2)
    return node


def said(report: node_pb2.Report) -> object:
    """What a report tells of the replicas, None for nothing."""
    told = {replica.partition: replica.position for replica in report.replicas}
    return None if report.unchanged else (report.partial, told, list(report.gone))


async def test_a_session_begins_with_everything_and_goes_on_with_news_alone() -> None:
    network = MemoryNetwork()
    node = node_with_two_replicas(network)
    sessions: deque[list[object]] = deque()
    enough = asyncio.Event()

    async def serve(stream: Stream) -> None:
        sessions.append([])
        while len(sessions[-1]) < 2 * WHOLE_INTERVALS and (message := await stream.receive()) is not None:
            sessions[-1].append(said(node_pb2.Report.FromString(message)))
            if len(sessions[-1]) == 3 and len(sessions) == 1:
                receive(node.hosted(1), encode_schema(encode_table(TABLE)))
                node.assembly.report_soon()
            if len(sessions[-1]) == 6 and len(sessions) == 1:
                node.drop(node.hosted(2))
        if len(sessions) == 2:
            enough.set()

    server = await MemoryTransport(network).serve("admin:1", Handlers(streams={METHOD: serve}))
    session = asyncio.create_task(node.assembly.control.session.run(lambda _: None))
    await enough.wait()
    session.cancel()
    await server.stop()
    first, second = sessions
    assert [each for each in first if each is not None][:3] == [
        (False, {1: 0, 2: 0}, []),
        (True, {1: 1}, []),
        (True, {}, [2]),
    ]
    assert second[0] == (False, {1: 1}, [])
    wholes = [number for number, each in enumerate(first) if isinstance(each, tuple) and not each[0]]
    staggered = WHOLE_INTERVALS - node.identity.node
    assert wholes == [0, staggered, staggered + WHOLE_INTERVALS], "all is told again now and then"


async def test_a_report_that_fails_ends_its_session_and_the_next_tells_all(caplog: pytest.LogCaptureFixture) -> None:
    """Auto-admin would wait on an open stream for a node that says no more."""
    network = MemoryNetwork()
    node = node_with_two_replicas(network)
    sessions: deque[list[object]] = deque()
    enough = asyncio.Event()

    def fail() -> node_pb2.Report:
        raise ValueError("a defect")

    async def serve(stream: Stream) -> None:
        sessions.append([])
        if len(sessions) == 2:
            vars(node.assembly.control.reports).pop("sign_of_life")
        while (message := await stream.receive()) is not None:
            sessions[-1].append(said(node_pb2.Report.FromString(message)))
            if len(sessions) == 2:
                enough.set()

    vars(node.assembly.control.reports)["sign_of_life"] = fail
    server = await MemoryTransport(network).serve("admin:1", Handlers(streams={METHOD: serve}))
    session = asyncio.create_task(node.assembly.control.session.run(lambda _: None))
    await asyncio.wait_for(enough.wait(), 10)
    session.cancel()
    await server.stop()
    assert sessions[0] == [(False, {1: 0, 2: 0}, [])]
    assert sessions[1][0] == (False, {1: 0, 2: 0}, [])
    assert "the task report failed" in caplog.text


@pytest.mark.parametrize(("less", "is_news"), [(1, False), (DISK_STEP, True)])
async def test_a_disk_that_fills_is_news_and_a_few_bytes_are_none(less: int, is_news: bool) -> None:
    node = LoneNode()
    node.space.free = 9 * DISK_STEP + 5
    told = node.assembly.control.reports.state()
    node.space.free -= less
    assert (node.assembly.control.reports.state() != told) is is_news
