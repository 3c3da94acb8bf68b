"""A simulated cluster whose replicas move, and what its tests look for."""

from collections.abc import Callable, Coroutine
from typing import Any
from unittest.mock import patch

from msgspec.structs import replace

from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, SnapshotCluster
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2
from trizone.storagenode.replicas.hosted import HostedReplica

MOVE_SECONDS = 60.0
REPLACE_SECONDS = 5.0


class MovingCluster(SnapshotCluster):
    """A cluster with a node to spare in some zones."""

    def __init__(self, seed: int, zones: tuple[int, ...], **settings: Any) -> None:
        super().__init__(seed, 3, zones, **SMALL_STORES | settings)
        for member in self.cluster.auto_admins:
            member._settings = replace(member._settings, replace_after=REPLACE_SECONDS)

    def hosted(self, name: str) -> list[HostedReplica]:
        """The replicas on a node; none while it is down or comes back."""
        return super().hosted(name) if hasattr(self.node(name).node, "replicas") else []

    async def change(self, name: str, change: int) -> None:
        """Ask auto-admin to drain a node, or to stop that."""
        request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=name)
        request.change = change  # type: ignore[assignment]
        service = self.cluster.auto_admin.service
        assert service is not None
        reply = admin_pb2.NodeReply.FromString(await service._nodes.answer(request.SerializeToString()))
        assert not reply.error_message, reply.error_message

    async def moved(self, name: str) -> None:
        """Wait until the node holds nothing any more and everything else is as it should be."""
        done = await until(lambda: not self.node(name).hosted_all(), MOVE_SECONDS)
        assert done, self.told()
        await self.settle()

    async def right(self) -> None:
        """Replicas are equal, and nothing acknowledged is missing."""
        await self.settle()
        self.check()
        await self.check_items()

    def told(self) -> str:
        """Who holds what, for a failure's text."""
        lines = []
        for member in self.cluster.nodes:
            for hosted in member.hosted_all():
                replica = hosted.replica
                lines.append(
                    f"{member.name}: {hosted.partition_id} {replica.replica} {replica.role} {replica.membership}"
                )
        return "\n".join(lines)


def led(hosted: HostedReplica) -> bool:
    return hosted.replica.role == "leader"


def run(
    zones: tuple[int, ...], story: Callable[[MovingCluster], Coroutine[Any, Any, None]], *, seed: int, **settings: Any
) -> None:
    """Run a story in virtual time."""
    with scratch_space(), patch("os.getpid", return_value=1), noticed_errors():
        made = MovingCluster(seed, zones, **settings)

        async def main() -> None:
            await made.start()
            await story(made)
            await made.cluster.close()

        run_virtual(main())


def log_replicas(made: MovingCluster) -> list[HostedReplica]:
    """Replicas that vote without a state."""
    found = [hosted for member in made.cluster.nodes for hosted in member.hosted_all() if hosted.replica.log_only]
    settled = [hosted for hosted in found if not hosted.replica.committed_membership.joint]
    return [hosted for hosted in settled if hosted.replica.replica in hosted.replica.committed_membership.voters]


def serves(partition: int) -> Callable[[HostedReplica], bool]:
    return lambda hosted: hosted.partition_id == partition and hosted.serving
