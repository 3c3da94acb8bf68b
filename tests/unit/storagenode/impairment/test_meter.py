"""What a node measures of its disk."""

import pytest

from tests.support.builders.node import LoneNode
from tests.support.simulated.virtual_loop import run_virtual
from trizone.storagenode.impairment.meter import Meter


@pytest.mark.parametrize(("ephemeral", "disk_s"), [(False, 0.25), (True, 0.0)])
def test_the_last_flushes_count_while_the_disk_is_idle_unless_it_is_never_probed(ephemeral, disk_s):
    async def story():
        node = LoneNode(ephemeral=ephemeral)
        meter = Meter(node.parts, lambda: 0.0, lambda: 0, lambda: 0.0)
        for seconds in (0.125, 0.375):
            node.flusher.flushes += 1
            node.flusher.seconds.add(seconds)
        assert [meter.read(now).measured.disk_s for now in (1.0, 2.0)] == [disk_s, disk_s]
        await node.tasks.stop()

    run_virtual(story())
