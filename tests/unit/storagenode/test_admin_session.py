"""A node reports all of itself only when there is news, and now and then."""

from __future__ import annotations

import asyncio
from collections import deque
from unittest.mock import Mock

import pytest

from tests.support.fakes.router import ManualClock
from trizone.cluster.net.memory_transport import MemoryNetwork, MemoryTransport
from trizone.cluster.net.transport import Handlers, Stream
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import node_pb2
from trizone.storagenode.admin_session import METHOD, WHOLE_INTERVALS, AdminSession
from trizone.storagenode.local_catalog import LocalCatalog
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.reports import DISK_STEP, NodeState, ReportDelta, Reports


class Node:
    """A node with two replicas, whose states are numbers, and which reports at once again."""

    def __init__(self) -> None:
        self.replicas = {1: 0, 2: 0}
        self.clock: Clock = ManualClock()

    def report(self, news: ReportDelta | None = None) -> node_pb2.Report:
        told = self.replicas if news is None else {partition: self.replicas[partition] for partition in news.changed}
        replicas = [node_pb2.ReplicaReport(partition=partition, position=now) for partition, now in told.items()]
        return node_pb2.Report(replicas=replicas, partial=news is not None, gone=() if news is None else news.gone)

    def state(self) -> NodeState:
        return NodeState(None, dict(self.replicas))

    def sign_of_life(self) -> node_pb2.Report:
        return node_pb2.Report(unchanged=True)


def said(report: node_pb2.Report) -> object:
    """What a report tells of the replicas, None for nothing."""
    told = {replica.partition: replica.position for replica in report.replicas}
    return None if report.unchanged else (report.partial, told, list(report.gone))


async def test_a_session_begins_with_everything_and_goes_on_with_news_alone() -> None:
    node, network = Node(), MemoryNetwork()
    sessions: deque[list[object]] = deque()
    enough = asyncio.Event()

    async def serve(stream: Stream) -> None:
        sessions.append([])
        while len(sessions[-1]) < 2 * WHOLE_INTERVALS and (message := await stream.receive()) is not None:
            sessions[-1].append(said(node_pb2.Report.FromString(message)))
            if len(sessions[-1]) == 3:
                node.replicas[1] += 1
            if len(sessions[-1]) == 6:
                node.replicas.pop(2, None)
        if len(sessions) == 2:
            enough.set()

    server = await MemoryTransport(network).serve("admin:1", Handlers(streams={METHOD: serve}))
    session = asyncio.create_task(
        AdminSession(node.clock, node, MemoryTransport(network), ["admin:1"], 0.0).run(Mock())
    )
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
    assert len(wholes) == 2, "all is told again now and then"


async def test_a_report_that_fails_ends_its_session_and_the_next_tells_all(caplog: pytest.LogCaptureFixture) -> None:
    """Auto-admin would wait on an open stream for a node that says no more."""
    node, network = Node(), MemoryNetwork()
    sessions: deque[list[object]] = deque()
    enough = asyncio.Event()

    def fail() -> node_pb2.Report:
        raise ValueError("a defect")

    async def serve(stream: Stream) -> None:
        sessions.append([])
        if len(sessions) == 2:
            vars(node).pop("sign_of_life")
        while (message := await stream.receive()) is not None:
            sessions[-1].append(said(node_pb2.Report.FromString(message)))
            if len(sessions) == 2:
                enough.set()

    vars(node)["sign_of_life"] = fail
    server = await MemoryTransport(network).serve("admin:1", Handlers(streams={METHOD: serve}))
    session = asyncio.create_task(
        AdminSession(node.clock, node, MemoryTransport(network), ["admin:1"], 0.0).run(Mock())
    )
    await asyncio.wait_for(enough.wait(), 10)
    session.cancel()
    await server.stop()
    assert sessions[0] == [(False, {1: 0, 2: 0}, [])]
    assert sessions[1][0] == (False, {1: 0, 2: 0}, [])
    assert "the task report failed" in caplog.text


@pytest.mark.parametrize(("less", "is_news"), [(1, False), (DISK_STEP, True)])
def test_a_disk_that_fills_is_news_and_a_few_bytes_are_none(less: int, is_news: bool) -> None:
    space = Mock(free=9 * DISK_STEP + 5, trash_bytes=0, short=False)
    reports = Reports(Mock(space=space, replicas=ReplicaDirectory()), Mock(), LocalCatalog(), Mock())
    told = reports.state()
    space.free -= less
    assert (reports.state() != told) is is_news
