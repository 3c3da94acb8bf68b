"""A power cut of all three nodes at any step of an installation leaves the receiver one whole state."""

from functools import partial

import pytest

from tests.simulation.custody.driver import KEYS, Scene, Story, tell
from tests.simulation.harness.file_rebuilds import staged
from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.tiers import tiered
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.replacing.replacer import Replacer
from trizone.storagenode.storage.generations import Generations

pytestmark = pytest.mark.extended

SAMPLES = 3


class Installation(Scene):
    """Only the steps of the `receiver` count. The other nodes lose power a moment after it."""

    async def prepare(self, story):
        await super().prepare(story)
        self.receiver = next(each for each in self.nodes if not self.replica(each).serving)
        self.may_fetch = {self.receiver}

    def _step(self, member, durability):
        if member is self.receiver:
            super()._step(member, durability)

    async def is_installed(self):
        member = self.receiver
        await self.wait(lambda: member.node.transfers.installer.installed and not staged(member))


class LateReturn(Installation):
    """The receiver is down, and its peers have trimmed the entries that it lacks."""

    async def prepare(self, story):
        await super().prepare(story)
        last = self.replica(self.receiver).replica.last_position
        await self.stop(self.receiver)
        peers = [self.replica(each).replica for each in self.nodes if each is not self.receiver]
        while any(each.first_position <= last + 1 for each in peers):
            await self.world.write(2 * KEYS, keys=KEYS)
            await self.world.rest()


async def return_late(scene):
    """The file restarts the receiver's log."""
    await scene.start(scene.receiver)
    await scene.is_installed()


async def diverge(scene):
    """The receiver follows the log, and keeps it."""
    hosted = scene.replica(scene.receiver)
    scene.receiver.process.call(hosted.events.damaged, hosted, Damage.DIVERGED, "it differs")
    await scene.is_installed()


STORIES = {
    "late return": partial(tell, Story(return_late, settings={"log_bytes_max": 512 << 10}), kind=LateReturn),
    "divergence": partial(tell, Story(diverge, errors=("it differs",)), kind=Installation),
}


@pytest.mark.parametrize("name", tiered(extended=["late return"], rotating=["divergence"]))
def test_a_power_cut_during_or_after_an_installation_loses_nothing(name):
    steps = STORIES[name]()
    for sample in range(1, SAMPLES + 1):
        STORIES[name](steps - sample * steps // (2 * SAMPLES))


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", STORIES)
def test_a_power_cut_at_any_step_of_an_installation_loses_nothing(name):
    for step in range(1, STORIES[name]() + 1):
        STORIES[name](step)


MUTANTS = Mutants()
MUTANTS.add(
    "the log records a file before it is chosen",
    STORIES["late return"],
    "a power cut would lose partition",
    edited(Replacer, "_build_and_swap", "await self._choose(staged.generation)", "pass"),
)
MUTANTS.add(
    "a file is chosen without a sync of its folder",
    STORIES["late return"],
    "a power cut would lose partition",
    edited(Generations, "choose", "self._disk.sync_directory(self._next)", "pass"),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
