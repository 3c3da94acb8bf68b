"""Runs the drill's cluster with `trizone up`, whose launcher kills the nodes."""

import os
import re
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from tools.drill.commands import run
from tools.drill.deployment import REGIONS, DrillRegion
from trizone.cluster.faults.model import Fault
from trizone.errors import CommandError
from trizone.operator_tools.launcher.background import launchers_holding, stop
from trizone.scenario.lease import FaultLease
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.data_directory import DataDirectory


class ProcessDeployment:
    """A `DrillDeployment`. Each region has a data directory in the drill's folder."""

    def __init__(self, folder: Path) -> None:
        self._data = folder.resolve() / "drill-cluster"
        self._claim = self._data.with_suffix(".own")  # without this file, the data is a user's
        self._first = DataDirectory(self._data / REGIONS[0])

    def remove(self) -> None:
        """Stop the processes, and delete their data, if a drill has started them."""
        if not self._claim.exists():
            return
        stop(launchers_holding([DataDirectory(self._data / region) for region in REGIONS]))
        if self._data.exists():
            shutil.rmtree(self._data)
        self._claim.unlink()

    def start(self, regions: Sequence[str]) -> list[DrillRegion]:
        """Start a launcher that outlives the drill, on free ports."""
        if os.path.lexists(self._data):
            raise CommandError(f"{self._data} was not made by a drill; move it, or choose another --folder.")
        self._claim.touch()
        print("Starting the cluster.")
        options = ["--detach", "--port=0", "--console", "--nodes-per-zone=2", "--leaders=spread"]
        if len(regions) > 1:
            options += [f"--data={self._data}", f"--regions={','.join(regions)}"]
        else:
            options += [f"--data={self._first.path}", f"--region={regions[0]}"]
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("TRIZONE_", "AWS_"))}
        greeting = run([sys.executable, "-m", "trizone", "up", *options], environment).stdout
        consoles = re.findall(r"The console is at (\S+)", greeting)
        return [self._region(name, console) for name, console in zip(regions, consoles, strict=True)]

    def start_dashboards(self) -> Mapping[str, str]:
        """There is only the console."""
        return {}

    def auto_admins_in(self, zone: str) -> list[str]:  # noqa: ARG002
        """The only member is in no zone."""
        return []

    @contextmanager
    def killed(self, names: Sequence[str], lease: FaultLease) -> Iterator[None]:
        """Kill them by faults, which also end if the drill is killed."""
        try:
            for name in names:
                lease.add(Fault("kill", node=name))
            yield
        finally:
            lease.clear()

    def empty_disk(self, node: str) -> None:
        """Delete the node's folder."""
        shutil.rmtree(self._first.path / "nodes" / node)

    def log_of(self, node: str) -> str:
        """The node's log file."""
        return (self._first.logs / f"{node}.log").read_text(encoding="utf-8", errors="replace")

    def _region(self, name: str, console: str) -> DrillRegion:
        directory = DataDirectory(self._data / name)
        if (running := directory.run_file()) is None:
            raise CommandError(f"The region {name} has stopped; see the logs in {directory.logs}.")
        return DrillRegion(name, parse_endpoint(running.endpoint), console)
