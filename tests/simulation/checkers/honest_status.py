"""Checks that the status never says healthy while requests keep failing."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final

from tests.simulation.harness.cluster import CLUSTER_ID, SimulatedCluster
from trizone.cluster.clients.survey import take_survey
from trizone.toolkit.client.findings import StatusFinding, causes_of
from trizone.toolkit.client.status_model import status_of

SHARE_MAX: Final = 0.05
PARTS, PART_S = 3, 10.0
"""Requests have failed for 30 s if more than `SHARE_MAX` of them did in each of its three thirds."""
LOOK_INTERVAL_S: Final = 5.0


async def causes_in(cluster: SimulatedCluster) -> list[StatusFinding]:
    """Return what `trizone status --check` would print now, except for the clocks: simulated ones are always wrong."""
    addresses = cluster.auto_admin_addresses, cluster.node_addresses
    transport = cluster.network.transport(f"{cluster.place.prefix}operator")
    survey = await take_survey(transport, CLUSTER_ID, cluster.place.region, *addresses)
    return [each for each in causes_of(status_of("", survey)) if each.subject != "clocks"]


@asynccontextmanager
async def honest_statuses(clusters: Iterable[SimulatedCluster], violations: list[str]) -> AsyncIterator[None]:
    """Watch the status of each region during the block, and then add to `violations`."""
    async with AsyncExitStack() as stack:
        found = {each.place.region: await stack.enter_async_context(HonestStatus(each).watching()) for each in clusters}
        yield
    violations += [f"{region}: {text}" for region, texts in found.items() for text in texts]


class HonestStatus:
    """Hears of the clients' tries. It asks for the status only once they keep failing, so other runs stay the same."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.looks = 0
        self._cluster = cluster
        self._tries: deque[tuple[float, bool]] = deque()
        self._violations: list[str] = []

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[list[str]]:
        """Watch during the block, and provide the list of violations."""
        now = asyncio.get_running_loop().time
        self._cluster.on_try = lambda has_failed: self._tries.append((now(), has_failed))
        looking = asyncio.create_task(self._look())
        try:
            yield self._violations
        finally:
            self._cluster.on_try = lambda _: None
            if looking.done():
                looking.result()
            looking.cancel()

    async def _look(self) -> None:
        now = asyncio.get_running_loop().time
        await asyncio.sleep(PARTS * PART_S)
        while not self._violations:
            if self._keep_failing(now()):
                self.looks += 1
                if not await causes_in(self._cluster):
                    self._violations.append(
                        f"at {now():.0f} s the status is healthy, but requests have failed for 30 s"
                    )
            await asyncio.sleep(LOOK_INTERVAL_S)

    def _keep_failing(self, now: float) -> bool:
        while self._tries and self._tries[0][0] <= now - PARTS * PART_S:
            self._tries.popleft()
        parts = [[failed for at, failed in self._tries if (now - at) // PART_S == part] for part in range(PARTS)]
        return all(sum(part) > SHARE_MAX * len(part) for part in parts)
