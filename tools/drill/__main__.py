"""Start a cluster, kill nodes under load, and print a verdict. See docs/running/drill.md."""

import argparse
import shlex
import signal
import sys
from pathlib import Path

from tools.drill.commands import try_lock
from tools.drill.containers import ContainerDeployment, docker_problem
from tools.drill.deployment import REGIONS, DrillDeployment
from tools.drill.machine import MachineWatch
from tools.drill.processes import ProcessDeployment
from tools.drill.progress import reminding
from tools.drill.steps import drill
from trizone.errors import ClientError, CommandError, explaining_os_errors
from trizone.scenario.report import publish
from trizone.toolkit.client import connect

FOLDER = Path("data-drill")
FAULT_MIN_S, FAULT_MAX_S = 2, 120
"""After 300 s, auto-admin would replace the killed nodes."""
FAULT_S = 12
"""Prometheus scrapes twice in this time."""


def main(words: list[str]) -> int:
    """Return 0 if all checks pass, 1 if one does not, and 2 if the drill cannot run."""
    arguments = _parse(words)
    try:
        with explaining_os_errors(f"The drill in {arguments.folder} cannot go on"):
            arguments.folder.mkdir(parents=True, exist_ok=True)
            with (arguments.folder / "drill.lock").open("a") as lock:
                if not try_lock(lock):
                    raise CommandError(f"Another drill is running in {arguments.folder}; wait for it, or end it.")
                return _stop(arguments.folder) if arguments.stop else _run(arguments)
    except (CommandError, ClientError) as error:
        print(error, file=sys.stderr)
        return error.code if isinstance(error, CommandError) else 1
    except KeyboardInterrupt:
        print("The drill was interrupted. The next one starts afresh.", file=sys.stderr)
        return 130


def _parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser("drill", 'make drill ARGS="[OPTIONS]"', __doc__, allow_abbrev=False)
    add = parser.add_argument
    add("--two-regions", action="store_true", help="also cut two regions apart, and write on both sides")
    add("--local", action="store_true", help="use local processes even if Docker works")
    add("--no-pull", action="store_true", help="do not download the images of Prometheus and Grafana")
    add("--fault-seconds", type=int, default=FAULT_S, metavar="N", help="how long a kill lasts (default: %(default)s)")
    add("--folder", type=Path, default=FOLDER, help="where the drill keeps its files (default: %(default)s)")
    add("--stop", action="store_true", help="remove the last drill's cluster and dashboards, and keep its report")
    arguments = parser.parse_args(words)
    if not FAULT_MIN_S <= arguments.fault_seconds <= FAULT_MAX_S:
        parser.error(f"--fault-seconds takes {FAULT_MIN_S} to {FAULT_MAX_S}.")
    return arguments


def _run(arguments: argparse.Namespace) -> int:
    folder = arguments.folder
    html_path, json_path = folder / "drill-report.html", folder / "drill-report.json"
    for path in (html_path, json_path):
        path.unlink(missing_ok=True)  # an earlier verdict must not pass for this one
    deployment = _fresh_deployment(arguments)
    try:
        with reminding("starting"):
            regions = deployment.start(REGIONS if arguments.two_regions else REGIONS[:1])
            addresses = dict(deployment.start_dashboards())
        for region in regions:
            addresses |= {f"Console {region.name}": region.console, f"Endpoint {region.name}": str(region.endpoint)}
        listing = "".join(f"\n{name:<20}{address}" for name, address in addresses.items()) + "\n"
        print(listing)
        machine = MachineWatch(connect(regions[0].endpoint, regions[0].variables).status)
        with machine.running():
            report = drill(deployment, regions, arguments.fault_seconds, machine)
        code = publish(report, html_path, json_path)
        cause = f" {machine.shortage} That lengthens pauses, but never excuses wrong data." if machine.shortage else ""
        print(f"Verdict: {report.result}.{cause}\n{listing}")
        return code
    finally:
        options = "" if folder == FOLDER else " ARGS=" + shlex.quote(shlex.join(["--folder", str(folder)]))
        print(f"What the drill has started keeps running until: make drill-stop{options}")


def _fresh_deployment(arguments: argparse.Namespace) -> DrillDeployment:
    """Choose where the drill runs, and remove what the last one left in either place."""
    processes = ProcessDeployment(arguments.folder)
    containers = ContainerDeployment(arguments.folder, pulls=not arguments.no_pull)
    processes.remove()
    if arguments.local and not containers.file.exists():
        return processes
    if problem := docker_problem():
        print(f"{problem}, so the drill runs on local processes, with the console but without Prometheus and Grafana.")
        return processes
    containers.remove()
    return processes if arguments.local else containers


def _stop(folder: Path) -> int:
    ProcessDeployment(folder).remove()
    containers = ContainerDeployment(folder)
    if not (problem := docker_problem()):
        containers.remove()
        containers.forget()
    elif containers.file.exists():
        raise CommandError(f"{problem}, so the project {containers.name} stays; try again when Docker works.")
    print("The drill's cluster and its data are removed.")
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
