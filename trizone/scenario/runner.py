"""Runs a scenario: on a temporary or a running cluster, with the built-in workload or a program."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from trizone.errors import ClientError, CommandError
from trizone.scenario.definition import Scenario
from trizone.scenario.experiment import Experiment
from trizone.scenario.preflight import check_deployment, check_faults
from trizone.scenario.report import RunReport
from trizone.scenario.targets import with_cluster_names
from trizone.scenario.timeline import FaultTimeline
from trizone.scenario.verdicts import check_faults_took_effect
from trizone.toolkit.client.target import Endpoint, parse_endpoint


def run_scenario(
    scenario: Scenario, command: Sequence[str], port: int, endpoint: Endpoint | None, *, dynamodb_only: bool = False
) -> RunReport:
    """Run the scenario, and return its report. Raises CommandError.

    It uses the cluster at `endpoint`, or else a temporary one. The client is the program `command`, which reaches the
    cluster through a proxy on `port`. If `command` is empty, the client is the built-in workload.
    """
    is_shared = endpoint is not None  # the cluster is not this run's own, so others may be using it
    if is_shared and scenario.settings:
        raise CommandError(f"{scenario.name} has settings, which cannot be given to a running cluster; remove them.")
    try:
        with Experiment(endpoint) if endpoint else _on_temporary_cluster(scenario) as experiment:
            if is_shared:
                if scenario.is_shipped:  # Trizone's own scenarios name the zones and nodes of a default cluster
                    scenario = with_cluster_names(scenario, experiment.status)
                check_deployment(scenario, experiment)
            if command:
                from trizone.scenario.program import run_program  # late, because it loads the router's APIs

                run_program(experiment, scenario, command, port, is_shared=is_shared, dynamodb_only=dynamodb_only)
            else:
                _run_workload(experiment, scenario, is_shared=is_shared)
    except ClientError as error:  # it would exit with code 1, which here must mean that a check did not pass
        raise CommandError(str(error)) from None
    return experiment.report(scenario.name, scenario.description)


def _run_workload(experiment: Experiment, scenario: Scenario, *, is_shared: bool) -> None:
    """Play the scenario's faults while the built-in clients run. The faults are validated once the tables exist."""
    with experiment.workload(scenario.expect, partial(check_faults, scenario, experiment)) as tables:
        timeline = FaultTimeline(scenario, experiment, lambda: tables, is_shared=is_shared)
        timeline.follow()
        experiment.checks.append(check_faults_took_effect("workload", scenario, timeline.spans))


@contextmanager
def _on_temporary_cluster(scenario: Scenario) -> Iterator[Experiment]:
    from trizone.in_process import Cluster  # late, because it loads every service

    try:
        cluster = Cluster(settings=scenario.settings, lazy_partitions=False)
    except ValueError as error:
        raise CommandError(f"{scenario.name}: {error}.") from None
    with cluster, Experiment(parse_endpoint(cluster.endpoint), {"AWS_ACCESS_KEY_ID": ""}) as experiment:  # unsigned
        yield experiment
