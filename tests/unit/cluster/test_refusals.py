"""Which refusals of a call for another node reach the status."""

import pytest

from tests.support.fakes.router import ManualClock
from trizone.cluster.identity.refusals import LASTING_S, Refusals
from trizone.cluster.identity.rules import check_envelope
from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.transport import CallRefusedError

OWN = Introduction("storagenode", "node-a", "test", node=2)


@pytest.mark.parametrize(("wanted", "is_shown"), [("node-a", False), ("node-b", True), ("", True)])
def test_a_lasting_refusal_is_shown_unless_the_call_is_for_a_predecessor(wanted, is_shown):
    clock = ManualClock()
    refusals = Refusals(clock)
    for _ in range(2):
        with pytest.raises(CallRefusedError) as refused:
            check_envelope(OWN, "Node/Status", Envelope(node=1), {1: wanted}.get)
        clock.now += LASTING_S
        refusals.add(refused.value)
    assert bool(refusals.shown()) == is_shown
