"""Nodes that come back empty, are drained, or hold a log that has rotted: their replicas are made anew elsewhere.

Disks are lost in one zone of a run alone (`Storm.unlucky_zone`), so that a majority of each partition keeps its own.
"""

from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from tests.simulation.faults.disks import unlucky_node
from tests.simulation.faults.lost_writes import LOSSES, damage_newest_segment
from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from tests.support.waiting import until
from trizone.cluster.net.transport import UnaryHandler
from trizone.cluster.wire import admin_pb2

if TYPE_CHECKING:
    from tests.simulation.faults.storm import Storm


async def wiped_disk(storm: Storm) -> None:
    """A machine gets a new disk: it is a new node in the place of the old one."""
    node = unlucky_node(storm)
    if node is None:
        return
    await node.crash(power_lost=True)
    if node.down:
        node.lose_disk()


async def flipped_bit_in_the_log(storm: Storm) -> None:
    """A bit of a log's segment turns over. Its node finds it at its next start, or the scrub does before; if it cannot
    start any more, its operator does what it says: it gets an empty folder."""
    node = unlucky_node(storm)
    if node is None:
        return
    segments = [name for name in node.disk.files() if name.endswith(".segment")]
    if not segments:
        return
    if node.up and node.disk.fault is None and storm.random.random() < 0.5:  # aimed at the newest frames
        await node.crash()
        damage_newest_segment(node, storm.random.choice(LOSSES), storm.random)
        return
    path = storm.random.choice(segments)
    if not (size := node.disk.size_of(path)):  # it was created, but never written
        return
    node.disk.flip_bit(path, storm.random.randrange(size), storm.random.randrange(8))
    node.log_is_damaged = True
    if storm.random.random() < 0.6:
        await node.crash(power_lost=storm.random.random() < 0.5)


async def drain(storm: Storm) -> None:
    """A node is to be emptied, and after a while it is not. Only where its zone has another one."""
    zones = [node.zone for node in storm.cluster.nodes]
    spare = [node.name for node in storm.cluster.nodes if zones.count(node.zone) > 1]
    if not spare:
        return
    name = storm.random.choice(spare)
    if await change_node(storm, name, admin_pb2.NodeRequest.DRAIN):
        await storm.last(1.0, 8.0)
        storm.drained.add(name)


async def change_node(storm: Storm, name: str, change: int) -> bool:
    """Ask auto-admin to change a node, whether it has heard it."""
    request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=name, change=change)
    answer = await call_admin(storm.cluster, "Admin/Nodes", request)
    return answer is not None and not admin_pb2.NodeReply.FromString(answer).not_leader


async def call_admin(cluster: SimulatedCluster, method: str, request: Any) -> bytes | None:
    """The answer of the auto-admin that believes it leads; None if there is none in time."""
    member = cluster.auto_admin
    if member.service is None or member.process is None or not member.service.serving:
        return None
    answer: list[bytes] = []

    async def ask(call: UnaryHandler) -> None:
        with suppress(OSError):  # its disk fails, which a real caller would get as an error
            answer.append(await call(request.SerializeToString()))

    asked = member.process.start(ask(member.service._server.handlers.unary[method]))
    await until(lambda: asked.done() or not member.up, 2.0)
    return answer[0] if answer else None


KINDS: Final[dict[str, Callable[[Storm], Coroutine[Any, Any, None]]]] = {
    "wiped disk": wiped_disk,
    "flipped bit in the log": flipped_bit_in_the_log,
    "drained node": drain,
}
