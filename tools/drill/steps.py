"""The drill: what is broken under load, and in which order."""

import secrets
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from tools.drill.conflicts import ConflictingWriters
from tools.drill.deployment import DrillDeployment, DrillRegion
from tools.drill.machine import MachineTooBusyError, MachineWatch
from tools.drill.progress import reminding
from tools.drill.verdicts import calm_problem, rebuild_check
from trizone.cluster.faults.model import Fault
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError, CommandError
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.definition import Expectations
from trizone.scenario.experiment import Experiment
from trizone.scenario.report import RunReport
from trizone.scenario.workload.tables import WorkloadTables, key_of
from trizone.storagenode.trimming.trimming import SNAPSHOT_START_BYTES
from trizone.toolkit.client import connect
from trizone.toolkit.client.status_model import PartitionStatus, ReplicaStatus

BALLAST_ITEM_BYTES = 128 * 1024
CALM_S = 8.0
"""How long the workload runs before the first fault."""
SETTLING_TIMEOUT_S = 60.0


def drill(
    deployment: DrillDeployment, regions: Sequence[DrillRegion], fault_s: float, machine: MachineWatch
) -> RunReport:
    """Run all steps. Raises CommandError or ClientError if one cannot be carried out."""
    description = "Under load, a leader is killed, then a zone, and then a node loses its disk."
    with ExitStack() as stack:
        print("Creating and filling the workload's tables.")
        with reminding("preparing the tables"), _blaming_a_busy(machine):
            experiment = stack.enter_context(Experiment(regions[0].endpoint, regions[0].variables))
            experiment.lease.step = "The drill fills its tables."
            writers = None
            if len(regions) > 1:
                description += " At last, two regions are cut apart."
                routers = {
                    each.name: stack.enter_context(connect(each.endpoint, each.variables).api()) for each in regions
                }
                writers = ConflictingWriters(routers)
                writers.create_table()
            tables = stack.enter_context(experiment.workload(Expectations(), partial(_prepare, experiment, machine)))
        _stay_calm(experiment, machine)
        DrillSteps(deployment, experiment, tables.items, fault_s).run(writers)
        experiment.lease.step = "The drill checks the data."
        with reminding("checking the data"):
            stack.close()
    return experiment.report("drill", f"{description} {machine.shortage}".strip())


@contextmanager
def _blaming_a_busy(machine: MachineWatch) -> Iterator[None]:
    """Turn an error of the preparation into MachineTooBusyError if there are signs of that."""
    try:
        yield
    except MachineTooBusyError:
        raise
    except (ApiError, ClientError, CommandError) as error:
        machine.observe()
        machine.require_calm(f"the preparation failed ({str(error).rstrip('.')})" if machine.shortage else "")
        raise


def _prepare(experiment: Experiment, machine: MachineWatch, tables: WorkloadTables) -> None:
    """Fill the table, and wait until its replicas have caught up and stopped moving."""
    _add_ballast(experiment, machine, tables)
    deadline = time.monotonic() + SETTLING_TIMEOUT_S
    while ailment := experiment.await_recovery(timeout_s=5):
        machine.require_calm(ailment if time.monotonic() > deadline else "")


def _stay_calm(experiment: Experiment, machine: MachineWatch) -> None:
    """Let the workload run without a fault. Raises MachineTooBusyError unless that goes well."""
    experiment.lease.step = "The drill runs its workload without a fault."
    experiment.chronicle.say(experiment.lease.step)
    time.sleep(CALM_S)
    machine.require_calm(calm_problem(experiment.chronicle.traffic.summed(), experiment.chronicle.now()))


def _add_ballast(experiment: Experiment, machine: MachineWatch, tables: WorkloadTables) -> None:
    """Make the largest partition so large that it is not rebuilt from the log alone."""
    partitions = sum(each.table == tables.items for each in experiment.cluster.status().partitions)
    for number in range(partitions * (SNAPSHOT_START_BYTES // BALLAST_ITEM_BYTES + 1)):
        item = key_of(f"ballast-{number}") | {"filling": {"S": secrets.token_hex(BALLAST_ITEM_BYTES // 2)}}
        experiment.router.call("PutItem", TableName=tables.items, Item=item)
        machine.require_calm()


class DrillSteps:
    """Each fault hits the node that leads the workload's largest partition at that moment."""

    def __init__(self, deployment: DrillDeployment, experiment: Experiment, table: str, fault_s: float) -> None:
        self._deployment, self._experiment, self._fault_s = deployment, experiment, fault_s
        self._chronicle, self._lease = experiment.chronicle, experiment.lease
        partitions = (each for each in experiment.cluster.status().partitions if each.table == table)
        self._partition_id = max(partitions, key=lambda each: each.size_bytes or 0).partition
        self._position = ""

    def run(self, writers: ConflictingWriters | None) -> None:
        """Strike only while the cluster is whole."""
        steps: list[Callable[[], None]] = [self._kill_leader, self._kill_zone, self._empty_disk]
        if writers:
            steps.append(partial(self._cut_regions, writers))
        for number, step in enumerate(steps, 1):
            # The calm phase was the rest before the first step.
            if ailment := self._rest() if number > 1 else self._experiment.await_recovery():
                self._experiment.checks.append(ScenarioCheck("steps", False, "every step runs", ailment))
                return
            self._position = f"Step {number} of {len(steps)}"
            step()

    @contextmanager
    def _fault(self, label: str) -> Iterator[None]:
        """Record a fault, and show it and the recovery from it in the terminal and the console."""
        self._announce(label)
        with self._chronicle.fault(label):
            yield
        self._announce("wait for the recovery")

    def _announce(self, activity: str) -> None:
        self._lease.step = f"{self._position} of the drill: {activity}."
        self._chronicle.say(self._lease.step)

    def _kill_leader(self) -> None:
        node = self._leader().node
        with self._fault(f"kill leader {node}"), self._deployment.killed([node], self._lease):
            time.sleep(self._fault_s)

    def _kill_zone(self) -> None:
        zone = self._leader().zone
        names = self._nodes_in(zone) + self._deployment.auto_admins_in(zone)
        with self._fault(f"kill zone {zone}"), self._deployment.killed(names, self._lease):
            time.sleep(self._fault_s)

    def _empty_disk(self) -> None:
        """Auto-admin prefers the emptied node for the new replica, but may choose the other one of its zone."""
        lost = self._leader()
        old_lengths = {node: len(self._deployment.log_of(node)) for node in self._nodes_in(lost.zone)}
        with self._fault(f"empty disk of {lost.node}"), self._deployment.killed([lost.node], self._lease):
            self._deployment.empty_disk(lost.node)
            time.sleep(self._fault_s / 2)
        self._experiment.await_recovery()
        recovered_at = self._chronicle.now()
        self._rest()
        partition = self._partition()  # first, so that the log has every snapshot up to these positions
        node = next((each.node for each in partition.replicas if each.zone == lost.zone), lost.node)
        check = rebuild_check(node, self._deployment.log_of(node)[old_lengths[node] :], partition)
        self._experiment.checks.append(check)
        if check.passed:
            text = f"{node} has rebuilt partition {partition.partition}: {check.observed}."
            self._chronicle.mark("rebuild", text, recovered_at)

    def _cut_regions(self, writers: ConflictingWriters) -> None:
        with self._fault("cut the regions apart"):
            self._lease.add(Fault("cut-region"))
            for write in (writers.write_first, writers.write_last):
                write()
                time.sleep(self._fault_s / 2)
            apart = writers.read()
            self._lease.clear()
        self._experiment.checks.append(writers.check(apart))

    def _rest(self) -> str:
        """Wait for the recovery, and let the dashboards show it. Return what is still wrong, or nothing."""
        if ailment := self._experiment.await_recovery():
            return ailment
        time.sleep(self._fault_s / 2)
        return self._experiment.await_recovery()

    def _nodes_in(self, zone: str) -> list[str]:
        return [each.name for each in self._experiment.status.processes if each.zone == zone]

    def _partition(self) -> PartitionStatus:
        for each in self._experiment.cluster.status().partitions:
            if each.partition == self._partition_id:
                return each
        raise CommandError(f"The workload's partition {self._partition_id} was split or deleted.", code=1)

    def _leader(self) -> ReplicaStatus:
        while not (partition := self._partition()).leader:  # auto-admin may be moving it
            if ailment := self._experiment.await_recovery():
                raise CommandError(f"The cluster is degraded: {ailment}.", code=1)
        return next(each for each in partition.replicas if each.node == partition.leader)
