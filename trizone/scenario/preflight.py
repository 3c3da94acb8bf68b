"""Refuses a scenario that a running cluster cannot go through, before any of its faults is set.

A *strike* is a fault that can take replicas out of service. Strikes in two zones at once could cost a partition its
majority, so they must not overlap.
"""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from trizone.cluster.faults.model import CHECK_PATH, LEADER_KINDS, STOP_KINDS, Fault
from trizone.errors import CommandError, RefusedError
from trizone.scenario.definition import Scenario
from trizone.scenario.experiment import Experiment
from trizone.scenario.targets import STRIKES, for_tables, in_one_zone, is_for_all_tables, is_for_workload
from trizone.toolkit.client.status_model import Status


def check_deployment(scenario: Scenario, experiment: Experiment) -> None:
    """Check all that does not depend on tables, which may not exist yet. Raises CommandError."""
    status = experiment.status
    _check_strikes_end(scenario, status)
    for other in experiment.router.faults("GET"):
        if other.fault.kind in (*STRIKES, "lose-region") or is_for_all_tables(other.fault):
            raise CommandError(f"The cluster is degraded by fault {other.id}, {other.fault}. See trizone fault list.")
    for _, fault in scenario.timeline:
        if fault.kind == "wrong-clock" and status.clocks:  # the status lists only the clocks that are wrong
            raise CommandError("A clock is wrong already, and a second one could delete data. See trizone status.")
        if fault.table is None:
            _ask(experiment, fault, [fault])
        elif fault.kind in LEADER_KINDS:
            # It will hit whichever node leads the table by then, so every node must be able to carry it out.
            nodes = (each.name for each in status.processes if each.role == "storagenode")
            _ask(experiment, fault, [replace(fault, node=node, table=None, index=None, key=None) for node in nodes])


def check_faults(
    scenario: Scenario, experiment: Experiment, tables: Sequence[str], *, more_may_come: bool = False
) -> None:
    """Check each fault as it will be set, now that the workload has these tables. Raises CommandError.

    With `more_may_come`, a fault that fits none of them is accepted, because the program may use more tables later.
    """
    status = experiment.cluster.status()
    for _, fault in scenario.timeline:
        # A fault that is meant for the workload, or would affect all tables, is set once for each of these tables.
        copies = for_tables(fault, tables, status) if is_for_workload(fault, is_shared=True) else [fault]
        if not copies and not more_may_come:
            raise CommandError(f"The fault {fault} fits none of the workload's tables; name another table or index.")
        _ask(experiment, fault, copies)


def _ask(experiment: Experiment, fault: Fault, copies: list[Fault]) -> None:
    """Have the cluster validate `copies`, the forms of `fault` for each table or node, without setting them."""
    try:
        for each in copies:
            experiment.router.ask(list, "PUT", CHECK_PATH, msgspec.json.encode(each))
    except RefusedError as error:
        raise CommandError(f"This cluster cannot carry out the fault {fault}. {error}") from None


def _check_strikes_end(scenario: Scenario, status: Status) -> None:
    """Raise CommandError if a strike that never ends is followed by one that may hit another zone."""
    endless: list[Fault] = []
    for fault in (each.fault for each in scenario.timeline if each.fault.kind in STRIKES):
        for earlier in endless:
            if not in_one_zone(earlier, fault, status):
                raise CommandError(
                    f"A running cluster must recover before {fault} strikes another zone; let {earlier} end within the "
                    "scenario, with its option seconds."
                )
        if fault.kind == "restart":  # it ends an earlier kill or freeze of its node
            endless = [each for each in endless if each.kind not in STOP_KINDS or each.node != fault.node]
        elif fault.seconds is None or fault.seconds > scenario.seconds:
            endless.append(fault)
