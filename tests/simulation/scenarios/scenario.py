"""What all scenarios have in common: a cluster comes up, clients work while a storm breaks things, all is healed and
has to serve again, and then it is checked."""

import asyncio
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from unittest.mock import patch

from tests.simulation.checkers.honest_status import HonestStatus
from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.checkers.replicas import (
    all_served,
    apply_as_a_read_would,
    converged,
    describe,
    left_over,
    topology_of,
    unequal_replicas,
    until_converged,
)
from tests.simulation.faults.keys import turn_on_encryption
from tests.simulation.faults.splits import Splitter
from tests.simulation.faults.storm import DEFAULT_WEIGHTS, Storm
from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.harness.leases import Leases
from tests.simulation.harness.noticed import noticed_errors
from tests.simulation.harness.promises import Promises
from tests.simulation.harness.shape import REPLACE_SECONDS, Shape
from tests.simulation.harness.stores import deflating_small_rows, has_large_stores
from tests.simulation.harness.trace import Trace
from tests.simulation.harness.work_costs import charged_work
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.stored_rows import deflated_keys
from tests.support.waiting import until
from trizone.cluster.catalog.topology import MembershipChange
from trizone.storagenode.core.store_errors import DAMAGE

START_SECONDS = 10.0
SERVES_AGAIN_SECONDS = 5.0
"""Within so long after healing every item can be read and the replicas are equal: it takes 3 to notice that a batch was
lost, as long for an election and its lease wait."""
MOVED_SECONDS = 90.0
"""Within so long after healing replicas that were lost, or have to move, are where they should be."""
MOVING = ("wiped disk", "flipped bit in the log", "drained node")
SCRUBBED = ("flipped bit in a row", "flipped bit in the log", "damaged page", "aimed page damage")
REPAIRED_SECONDS = 20.0
"""Within so long after healing the scrub has found what is damaged, and it is made anew."""


class Failed(Exception):  # noqa: N818
    """The run cannot go on."""


@dataclass(frozen=True)
class StormPlan:
    """How long the storm is, and who works in it. `pause`: seconds between two faults, `think`: between two requests of
    a client, `silence`: after which routers give up on a node that says nothing. `small_stores`: no store becomes
    large."""

    seconds: float = 30.0
    clients: int = 6
    think: tuple[float, float] = (0.01, 0.2)
    weights: Mapping[str, float] = field(default_factory=lambda: DEFAULT_WEIGHTS)
    pause: tuple[float, float] = (0.2, 2.2)
    small_stores: bool = False
    silence: float = 0.5
    server_errors: bool = True
    """Whether the faults excuse responses with a status of 500 or above."""
    work_cost: float = 0.0
    """The factor on the virtual time that work takes (`work_costs.py`)."""
    encrypted: bool = False
    plain_seconds: float = 0.0
    """How long into the storm an encrypted cluster has no key service yet."""


class Scenario(ABC):
    """One run of one seed. `violations`: what was found."""

    def __init__(self, seed: int, plan: StormPlan, shape: Shape) -> None:
        self.violations: list[str] = []
        self._plan = plan
        self.cluster = SimulatedCluster(seed, small_stores=plan.small_stores, silence=plan.silence, shape=shape)
        self.cluster.keys.configured = plan.encrypted and not plan.plain_seconds
        self.clients = [SimulatedClient(self.cluster, f"client-{number}") for number in range(plan.clients)]
        self.storm = Storm(self.cluster, self.clients, weights=plan.weights, pause=plan.pause)

    @abstractmethod
    async def prepare(self) -> None:
        """Make the tables; everything is up. Raises Failed."""

    @abstractmethod
    def work(self) -> Sequence[Callable[[], Awaitable[None]]]:
        """What each client does again and again: one step."""

    @abstractmethod
    async def look(self) -> None:
        """All is healed and serves: what has to come right now? Raises Failed."""

    @abstractmethod
    def check(self) -> None:
        """Add to `violations` what the histories and the replicas' rows show."""

    async def disturb(self) -> None:
        """Inject faults while the clients work. Raises Failed."""
        await self.storm.run(self._plan.seconds)

    async def heal(self) -> None:
        """End the faults, while the clients finish their last steps. Raises Failed."""
        await self.storm.heal()

    async def main(self) -> None:
        """All phases."""
        try:
            await started(self.cluster)
            await self.prepare()
            if not await until_converged(START_SECONDS, self.cluster):
                raise Failed("the new tables are not led everywhere")
            await self._break()
            await self._serves_again()
            if self._plan.plain_seconds:  # the checks below need a catalog that is at rest
                await self._no_plain_copy()
                await self.settled(MOVED_SECONDS)
            await self.look()
            await self._repaired()
            await self.settled(MOVED_SECONDS)  # replicas may have been moved, or another one lead, since the last look
            self.violations += self._differences()
            self.check()
            await until(lambda: not left_over(self.cluster), MOVED_SECONDS, step=0.5)
            self.violations += left_over(self.cluster)
            if self._plan.encrypted:
                await self._no_plain_copy()
        except Failed as failed:
            self.violations.append(str(failed))
        await self.cluster.close()
        self.violations += self.cluster.failures
        if not self._plan.server_errors:
            self.violations += self.cluster.server_errors[:3]
        if self.cluster.totals["damage found"] and not any(self.storm.counts[kind] for kind in SCRUBBED):
            self.violations.append("rows were damaged, and nothing had damaged them")

    async def _break(self) -> None:
        self.cluster.server_errors.clear()  # the first CreateTable may precede the last node's registration
        over = asyncio.Event()

        async def work(number: int, step: Callable[[], Awaitable[None]]) -> None:
            random = self.cluster.random(f"pause {number}")
            while not over.is_set():
                await step()
                await asyncio.sleep(random.uniform(*self._plan.think))

        working = [asyncio.ensure_future(work(number, step)) for number, step in enumerate(self.work())]
        self.cluster.start_work(Splitter(self.storm).run())
        if self._plan.plain_seconds:
            working.append(asyncio.ensure_future(turn_on_encryption(self.storm, self._plan.plain_seconds)))
        async with HonestStatus(self.cluster).watching() as dishonest:
            await self.disturb()
        self.violations += dishonest
        over.set()
        await self.heal()
        await asyncio.wait(working)  # which takes them no longer than their timeout
        for task in working:
            task.result()
        if not self._plan.server_errors:  # other plans may have damaged or closed stores
            self._check_ranges()

    async def _no_plain_copy(self) -> None:
        """A cluster that was encrypted from its start never had one. Another has none once it says so."""
        cluster = self.cluster
        if self._plan.plain_seconds and not await until(lambda: claims_encryption(cluster), MOVED_SECONDS, 0.2):
            raise Failed(f"the nodes do not finish encrypting:\n{describe(cluster)}")
        self.violations += [found for member in cluster.nodes for found in plain_copies(member)][:3]

    def _check_ranges(self) -> None:
        for member in self.cluster.nodes:
            for hosted in member.hosted_all():
                if [key for key, _ in hosted.store.scan(b"", b"") if key not in hosted.keys]:
                    self.violations.append(f"partition {hosted.partition_id} holds a key outside its range")

    async def _serves_again(self) -> None:
        """Every partition is led soon; replicas that are made anew elsewhere may take longer to be equal."""
        cluster = self.cluster
        if not await until(lambda: all_served(cluster), SERVES_AGAIN_SECONDS):
            raise Failed(f"{SERVES_AGAIN_SECONDS:g} s after healing not all is served:\n{describe(cluster)}")
        if self.storm.counts["disabled key"] and not await until(self._keys_are_accepted, SERVES_AGAIN_SECONDS):
            raise Failed(f"{SERVES_AGAIN_SECONDS:g} s after healing the catalog still refuses a key")
        for name in sorted(self.storm.drained):
            await self.storm.stop_draining(name)
        moving = any(self.storm.counts[kind] for kind in MOVING) or self.cluster.shape.replace_after < REPLACE_SECONDS
        moving |= max(self.cluster.shape.zones) > 1 and self.storm.counts["full disk"] > 0
        await self.settled(MOVED_SECONDS if moving else SERVES_AGAIN_SECONDS)

    def _keys_are_accepted(self) -> bool:
        service = self.cluster.auto_admin.service
        tables = service._control.topology.tables.values() if service is not None and service.serving else None
        return tables is not None and not any(record.table.key_refusal for record in tables)

    async def _repaired(self) -> None:
        """What bits have flipped in is found, and made anew; what is left then is a violation."""
        if any(self.storm.counts[kind] for kind in SCRUBBED):
            await until(lambda: not any(self._differences()), REPAIRED_SECONDS, step=0.5)
            await self.settled(SERVES_AGAIN_SECONDS)

    def _differences(self) -> Iterator[str]:
        try:
            yield from unequal_replicas(self.cluster)
            yield from self._plain_large_stores()
        except DAMAGE as error:
            yield f"a store is still damaged: {error}"

    def _plain_large_stores(self) -> Iterator[str]:
        """Count the deflated rows, and name the stores that have none although the seed should deflate all."""
        for member in self.cluster.nodes:
            for hosted in member.hosted_all():
                if (store := hosted.store).applied().items and not hosted.locked:
                    self.cluster.totals["deflated rows"] += (count := len(deflated_keys(store)))
                    if not count and has_large_stores(self.cluster.seed) and not self.cluster.small_stores:
                        yield f"{member.name} has no deflated row in partition {hosted.partition_id}"

    async def settled(self, seconds: float) -> None:
        """Wait until every partition serves with equal replicas. Raises Failed.

        Splits while a node was down leave its zone uneven. The moves that follow get `MOVED_SECONDS`, like all others.
        So does a partition in which a log replica has stood in.
        """
        cluster, moves, only_moves_left = self.cluster, set(), False

        def has_converged() -> bool:
            nonlocal only_moves_left
            partitions = topology_of(cluster).partitions.values()
            has_split = any(each.parent for each in partitions)
            for each in partitions:
                if each.leaving and (each.parent or (has_split and each.change is MembershipChange.BALANCE)):
                    moves.add(each.id)
                if any(place.log_only for place in each.replicas):
                    moves.add(each.id)
            apply_as_a_read_would(cluster)
            only_moves_left |= bool(moves) and all_served(cluster) and converged(cluster, except_for=moves)
            return converged(cluster)

        if await until(has_converged, seconds):
            return
        if not only_moves_left or not await until(has_converged, MOVED_SECONDS - seconds):
            waited = MOVED_SECONDS if only_moves_left else seconds
            raise Failed(
                f"{waited:g} s after healing not every partition serves with equal replicas:\n{describe(cluster)}"
            )


async def started(cluster: SimulatedCluster) -> None:
    """Start everything. Raises Failed."""
    cluster.start()
    if not await until(lambda: all(router.ready for router in cluster.routers), START_SECONDS):
        raise Failed("the routers do not get a catalog")
    service = cluster.auto_admin.service
    assert service is not None
    if not await until(lambda: service.live_nodes == len(cluster.nodes), START_SECONDS):
        raise Failed("the nodes do not report")


async def make_table(client: SimulatedClient, definition: dict[str, Any]) -> None:
    """Make a table. Raises Failed."""
    reply = await client.call("CreateTable", definition)
    if reply is None or reply.error not in ("", "ResourceInUseException"):  # that is the answer to a second try
        raise Failed(f"the table cannot be made: {reply}")


@dataclass
class Tally:
    """What a run came to, in numbers that can be added up."""

    operations: int = 0
    answered: int = 0
    messages: int = 0
    virtual_seconds: float = 0.0
    faults: Counter[str] = field(default_factory=Counter)
    events: Counter[str] = field(default_factory=Counter)
    """Elections, snapshots and the like."""

    def add(self, other: Tally) -> None:
        """Add another run's."""
        self.operations += other.operations
        self.answered += other.answered
        self.messages += other.messages
        self.virtual_seconds += other.virtual_seconds
        self.faults += other.faults
        self.events += other.events


def run_scenario[R: Scenario](make: Callable[[], R]) -> R:
    """Run a scenario from beginning to end."""
    with scratch_space():
        run = make()
        # Reports to auto-admin carry the process's id, which would differ from run to run.
        promises, leases = Promises(run.cluster.restored), Leases(run.cluster)
        with (
            patch("os.getpid", return_value=1),
            charged_work(run._plan.work_cost),
            deflating_small_rows(run.cluster.seed),
            noticed_errors() as errors,
            run.cluster.agreed.watch(),
            promises.watch(),
            leases.watch(),
        ):
            run_virtual(run.main())
        run.violations += [*errors, *promises.wrong[:3], *leases.wrong]
    return run


@dataclass
class Outcome:
    """What a run came to. `scenario` names the one to run again; empty: the storm."""

    seed: int
    about: str
    violations: list[str]
    tally: Tally
    trace: Trace
    scenario: str = ""

    def __str__(self) -> str:
        tally = self.tally
        return (
            f"seed {self.seed} ({self.about}): {tally.operations} operations ({tally.answered} answered), "
            f"{tally.faults.total()} faults, {tally.messages} messages, {len(self.violations)} violations"
        )

    def report(self) -> str:
        """The violations, and how to see them again."""
        scenario = f"--scenario {self.scenario} " if self.scenario else ""
        how = f"Replay: make sim SEED={self.seed} SEEDS=1 ARGS='{scenario}--trace FILE'"
        return "\n".join([str(self), *self.violations, how])
