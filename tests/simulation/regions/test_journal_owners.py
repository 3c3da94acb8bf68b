"""Two owners of one region's journal campaign in the same epoch."""

import asyncio
from types import SimpleNamespace

from tests.support.mutants.patches import edited
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.simulated.machine import SimulatedClock
from tests.support.simulated.virtual_loop import run_virtual
from trizone.dynamo.table import Journal
from trizone.replicator.strong.log import JournalLog
from trizone.replicator.strong.store import JournalHead
from trizone.replicator.strong.voter import JournalVoter

JOURNAL = Journal(7, ("home", "east", "west"), state="ACTIVE", voters=(1, 2, 3))


class Copy:
    """The flush of a deposed owner hangs, as it does before it fails."""

    def __init__(self, head, is_deposed):
        self.head, self._is_deposed = head, is_deposed

    async def flush(self, head, *_, **__):
        await asyncio.sleep(3_600 if self._is_deposed else 0.001)
        self.head = head


class Owner:
    def __init__(self, voter, generation=1, is_deposed=False):
        self.peers, self.tasks = {}, []
        context = SimpleNamespace(clock=SimulatedClock(), new_id=lambda: generation)
        copy = Copy(JournalHead(JOURNAL.id, voter, (0, 0), generation), is_deposed)
        self.voter = JournalVoter(context, JOURNAL, JournalLog(copy), self)

    def send(self, region, message):
        if not message.HasField("append"):
            asyncio.get_running_loop().call_later(0.01, self.peers[region].voter.receive, message)

    def run(self, work):
        self.tasks.append(asyncio.ensure_future(work()))

    def is_congested(self, _region):
        return False

    def leader_changed(self):
        pass


def test_a_deposed_owner_does_not_count_the_votes_of_its_successor():
    found = []

    async def story():
        deposed, successor, east, west = Owner(1, is_deposed=True), Owner(1, generation=2), Owner(2), Owner(3)
        deposed.peers = successor.peers = {"east": east, "west": west}
        east.peers, west.peers = {"home": deposed}, {"home": successor}
        for owner in (deposed, successor):
            owner.voter.tick()
            await asyncio.sleep(0.1)
        assert deposed.voter.core.epoch == successor.voter.core.epoch == 1
        found.extend(number for number, owner in enumerate((deposed, successor), 1) if owner.voter.core.leading)
        for owner in (deposed, successor, east, west):
            owner.tasks[0].cancel()

    run_virtual(story())
    assert found == [2], f"the leaders are {found}"


MUTANTS = Mutants()
MUTANTS.add(
    "count the votes of any generation",
    test_a_deposed_owner_does_not_count_the_votes_of_its_successor,
    r"the leaders are \[1, 2\]",
    edited(JournalVoter, "receive", "message.generation != self._generation", "False"),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
