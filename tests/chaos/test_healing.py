"""Nodes are lost for good, wiped, drained and removed while writers write; the cluster heals by itself."""

import asyncio
import os
import shutil
import signal
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from random import Random

import pytest

from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.load import TABLE, Load, create_table, under_load, values_found
from tests.chaos.harness.real_cluster import RealCluster, running_cluster
from tests.chaos.harness.replicas import differing_replicas
from tests.chaos.harness.report import Report
from tests.support.launching import finished
from tests.support.waiting import eventually_async
from trizone.cluster.clients.commands import ManageNodes, NodeStatus
from trizone.toolkit.client import connect

SEED = 20_262
WRITERS = 6
REPLACE_AFTER_S = 4
Harm = Callable[[RealCluster], Awaitable[str]]


async def _nodes(cluster: RealCluster) -> list[NodeStatus]:
    """What `trizone node list` shows; no process is started for it, as it is asked for again and again."""
    nodes, _ = await asyncio.to_thread(connect(cluster.data).run, ManageNodes())
    return nodes


async def _healed(cluster: RealCluster, *, without: str = "") -> None:
    """Wait until every partition has three full replicas on live nodes, and the node of this name or id has none."""

    async def healed() -> bool:
        left = sum(node.replicas for node in await _nodes(cluster) if node.name == without)
        states = {partition.state for partition in (await asyncio.to_thread(connect(cluster.data).status)).partitions}
        return left == 0 and states == {"ok"}

    await eventually_async(healed, f"all is whole without {without}")


async def _leading(cluster: RealCluster) -> NodeStatus:
    """The node that leads most."""
    return max(await _nodes(cluster), key=lambda node: (node.leaders, node.name))


async def _wipe(cluster: RealCluster, node: NodeStatus) -> None:
    """The node dies, its disk is empty when it comes back, and it fills itself again."""
    pid = cluster.pids()[node.name]
    shutil.rmtree(cluster.data / "nodes" / node.name)
    os.kill(pid, signal.SIGKILL)
    await cluster.replaced(node.name, pid)

    async def filled() -> bool:
        nodes = await _nodes(cluster)
        return all(each.id != node.id for each in nodes) and all(each.replicas for each in nodes)

    await eventually_async(filled, f"{node.name} has filled itself again, and its old id is forgotten")
    await _healed(cluster)


async def _lost_for_good(cluster: RealCluster) -> str:
    """A leader's node freezes, so that its supervisor does not start it again, and wakes when all is healed."""
    node = await _leading(cluster)
    pid = cluster.pids()[node.name]
    cluster.freeze([pid])
    await _healed(cluster, without=node.name)
    cluster.wake([pid])

    async def back() -> bool:
        return all(each.replicas for each in await _nodes(cluster))

    await eventually_async(back, f"{node.name} takes its share again")
    return node.name


async def _wiped(cluster: RealCluster) -> str:
    """A node dies and its disk is empty when it comes back."""
    node = await _leading(cluster)
    await _wipe(cluster, node)
    return node.name


async def _drained(cluster: RealCluster) -> str:
    """A node is emptied and forgotten."""
    name = (await _leading(cluster)).name
    held = await asyncio.to_thread(finished, "node", "remove", name, "--data", str(cluster.data))
    assert held.returncode == 1
    assert f"Node {name} still holds" in held.stderr
    drained = await asyncio.to_thread(finished, "node", "drain", name, "--data", str(cluster.data))
    assert drained.returncode == 0, drained.stderr
    await _healed(cluster, without=name)
    return name


async def _removed(cluster: RealCluster) -> str:
    """A drained node is forgotten. Only with an empty disk does it join again, as a new one."""
    (node,) = [node for node in await _nodes(cluster) if node.state == "draining"]

    async def removed() -> bool:  # once it has dropped what it held
        answer = await asyncio.to_thread(finished, "node", "remove", node.name, "--data", str(cluster.data))
        return answer.returncode == 0

    await eventually_async(removed, f"{node.name} is removed")
    assert node.name not in [each.name for each in await _nodes(cluster)]
    await _wipe(cluster, node)
    return node.name


@pytest.mark.slow
@pytest.mark.timeout(240)
async def test_a_lost_node_and_a_drained_one_cost_no_acknowledged_write(tmp_path: Path, report: Report) -> None:
    await _harmed_under_load(tmp_path / "data", (_lost_for_good, _drained), report)


@pytest.mark.soak(minutes=3)
@pytest.mark.slow
@pytest.mark.timeout(400)
async def test_drained_removed_lost_and_wiped_nodes_cost_no_acknowledged_write(tmp_path: Path, report: Report) -> None:
    await _harmed_under_load(tmp_path / "data", (_drained, _removed, _lost_for_good, _wiped), report)


@pytest.mark.slow
@pytest.mark.timeout(240)
async def test_a_log_replica_takes_writes_soon_after_a_kill_and_leaves_when_the_node_returns(
    tmp_path: Path, report: Report
) -> None:
    async def killed(cluster: RealCluster) -> str:
        """The supervisor is frozen meanwhile, or it would start the node again at once."""
        client = connect(cluster.data)
        before = await asyncio.to_thread(client.status)
        name = max(each.leader for each in before.partitions if each.table == TABLE and each.leader)
        held = {each.partition for each in before.partitions if name in [replica.node for replica in each.replicas]}
        written = held & {each.partition for each in before.partitions if each.table == TABLE}  # the ledger is idle
        first_positions: dict[int, int] = {}

        async def log_replicas_take_writes() -> bool:
            positions = {
                each.partition: replica.position
                for each in (await asyncio.to_thread(client.status)).partitions
                for replica in each.replicas
                if replica.role == "log" and replica.position
            }
            # More entries than the three that change the members.
            advanced = {id_ for id_, at in positions.items() if at > first_positions.setdefault(id_, at) + 3}
            return positions.keys() == held and advanced >= written

        assert written
        cluster.freeze([cluster.up.process.pid])
        try:
            began = time.monotonic()
            cluster.kill(name)
            await eventually_async(log_replicas_take_writes, "log replicas take writes")
            report.say(f"healing: log replicas took writes {time.monotonic() - began:.1f} s after the kill")
        finally:
            cluster.wake([cluster.up.process.pid])
        await _healed(cluster)
        after = await asyncio.to_thread(client.status)
        assert _places(after) == _places(before)
        return name

    await _harmed_under_load(tmp_path / "data", (killed,), report, nodes_per_zone=3, replace_after=300)


def _places(status):
    return {each.partition: sorted(replica.node for replica in each.replicas) for each in status.partitions}


async def _harmed_under_load(
    data: Path, harms: Sequence[Harm], report: Report, nodes_per_zone: int = 2, replace_after: int = REPLACE_AFTER_S
) -> None:
    """One thing after the other is done to the cluster; each time it heals."""
    options = ("--nodes-per-zone", str(nodes_per_zone), "--replace-after", str(replace_after), "--leaders", "spread")
    async with running_cluster(data, *options) as cluster:
        reader = HttpClient("127.0.0.1", cluster.port, "reader", Random(SEED))
        await create_table(reader)
        load = Load()
        clients = [
            HttpClient("127.0.0.1", cluster.port, f"writer-{number}", Random(f"{SEED} {number}"))
            for number in range(WRITERS)
        ]
        drain_began = drain_ended = 0.0
        async with under_load(load, clients, SEED):
            for harm in harms:
                began = time.monotonic()
                name = await harm(cluster)
                ended = time.monotonic()
                report.say(f"healing: {name} {harm.__name__.strip('_')}, healed after {ended - began:.1f} s")
                if harm is _drained:
                    drain_began, drain_ended = began, ended
        items, counters = await values_found(reader)
        await reader.close()
        await cluster.whole()
    assert list(differing_replicas(data)) == []
    assert load.ledger.faults_of_items(items) == []
    assert load.ledger.faults_of_counters(counters) == []
    assert load.failed_between(drain_began, drain_ended) == []
    slowest = sorted(w.ended - w.began for w in load.acknowledged if drain_began < w.began < drain_ended)
    if slowest:
        report.say(f"healing: of {len(slowest)} writes during the drain, p99 {slowest[len(slowest) * 99 // 100]:.3f} s")
    assert len(load.ledger.acknowledged) > WRITERS
