"""The metric by which dashboards mark injected faults."""

import msgspec

from trizone.autoadmin.fault_controller import FaultController
from trizone.autoadmin.metrics import FaultMetrics
from trizone.cluster.faults.messages import COMMAND, AddFault, ClearFaults, FaultCommand
from trizone.cluster.faults.model import Fault
from trizone.cluster.runtime.clock import SystemClock


class SetClock(SystemClock):
    now = 100.0

    def boottime(self):
        return self.now


async def test_a_short_fault_outlasts_two_scrapes_and_no_key_is_shown():
    clock = SetClock()
    controller = FaultController("cluster", clock, None)
    throttles = [AddFault(Fault("throttle", table="users", key={"pk": name}), {}) for name in ("ann", "bob")]
    for action in (AddFault(Fault("conflict"), {}), ClearFaults(None), *throttles):
        await controller.handlers.unary[COMMAND](msgspec.json.encode(FaultCommand("cluster", action)))

    def shown():
        (family,) = FaultMetrics(controller).collect()
        return sorted(tuple(sample.labels.values()) for sample in family.samples)

    clock.now += 9.9
    assert shown() == [("conflict", ""), ("throttle", "users")]
    clock.now += 0.2
    assert shown() == [("throttle", "users")]
    await controller.close()
