"""A region whose processes a test starts one by one from their settings files, each in a version of its choice."""

import asyncio
import json
import re
import shutil
import signal
import subprocess
import sys
import tomllib
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path
from random import Random

from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.real_cluster import DEADLINE_S
from tests.support.launching import READY, Up
from tests.support.waiting import eventually_async
from trizone.cluster.system.sockets import reserve_port
from trizone.operator_tools.launcher.readiness import http_get

Version = Sequence[str]
"""The command that stands for `trizone`."""
CURRENT: Version = (sys.executable, "-P", "-m", "trizone")
_ROLES = {"auto-admin": "autoadmin", "router": "router", "replicator": "replicator"}


class Deployment:
    """The processes whose settings are in `data`/config."""

    def __init__(self, data: Path) -> None:
        self.data = data
        self.settings = {path.stem: tomllib.loads(path.read_text()) for path in sorted(data.glob("config/*.toml"))}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self._clients = count()  # a client with an earlier one's seed would send its invocation ids, as retries do

    def names(self, role: str) -> list[str]:
        return [name for name in self.settings if role_of(name) == role]

    def client(self, name: str) -> HttpClient:
        """A client of the port that the routers share."""
        host, _, port = self.settings["router-1"]["listen"].rpartition(":")
        return HttpClient(host, int(port), name, Random(f"{self.data.name} {name} {next(self._clients)}"))

    def command(self, version: Version, name: str) -> list[str]:
        return [*version, role_of(name), "--config", str(self.data / "config" / f"{name}.toml")]

    def spawn(self, version: Version, *names: str) -> None:
        for name in names:
            with (self.data / f"{name}.out").open("ab") as log:
                self.processes[name] = subprocess.Popen(self.command(version, name), stdout=log, stderr=log)

    async def start(self, version: Version, *names: str) -> None:
        """Start these processes and wait until they are ready."""

        async def ready() -> bool:
            for name in names:
                assert self.processes[name].poll() is None, self.log(name)
            return None not in [await self.get(name, "/readyz") for name in names]

        self.spawn(version, *names)
        await eventually_async(ready, f"{names} are ready")

    async def stop(self, *names: str) -> None:
        for name in names:
            self.processes[name].terminate()
        for name in names:
            assert await self.exit_code(name) == 0, self.log(name)

    def kill(self, *names: str) -> None:
        for name in names:
            self.processes[name].kill()
        for name in names:
            self.processes[name].wait()

    async def exit_code(self, name: str) -> int:
        return await asyncio.to_thread(self.processes[name].wait, DEADLINE_S)

    def log(self, name: str) -> str:
        return (self.data / f"{name}.out").read_text()

    async def get(self, name: str, path: str) -> bytes | None:
        return await http_get(self.settings[name]["metrics_listen"], path)

    async def gauge(self, metric: str) -> float:
        """The highest value of `trizone_autoadmin_<metric>` on any member; -1 if none has it."""
        pages = b"".join([await self.get(name, "/metrics") or b"" for name in self.names("autoadmin")]).decode()
        return max(map(float, re.findall(rf"(?m)^trizone_autoadmin_{metric}(?:{{.*}})? (\S+)", pages)), default=-1)

    async def reaches(self, metric: str, value: int) -> None:
        async def reached() -> bool:
            return await self.gauge(metric) == value

        await eventually_async(reached, f"{metric} is {value}")

    async def healthy(self) -> None:
        """Wait until auto-admin has a leader, all nodes report to it, and no partition lacks a replica."""
        await self.reaches("nodes_live", len(self.names("storagenode")))
        await self.reaches("partitions_degraded", 0)


def _regions_in(data: Path) -> list[Deployment]:
    return [Deployment(config.parent) for config in sorted(data.rglob("config"))]


def role_of(name: str) -> str:
    return next((role for prefix, role in _ROLES.items() if name.startswith(prefix)), "storagenode")


def _found(version: Version, data: Path, options: Sequence[str]) -> None:
    """Create the regions, and take over the launcher's port reservations, or a parallel test could choose the ports.

    Release 0.1.0 ignores reservations. If it has chosen another cluster's or region's port, this starts again.
    """
    while True:
        up = Up("--port", "0", "--data", str(data), *options, command=[*version, "up"])
        try:
            up.line_with(READY, 2 * DEADLINE_S)
        finally:
            up.stop(signal.SIGTERM)
        processes = [each for path in data.rglob("ports.json") for each in json.loads(path.read_text()).values()]
        processes += [json.loads(path.read_text())["replicators"] for path in data.glob("regions.json")]
        if all(reserve_port(port) for each in processes for port in each.values()):
            return
        shutil.rmtree(data)


@asynccontextmanager
async def deployed(version: Version, data: Path, *options: str) -> AsyncIterator[list[Deployment]]:
    """Let that version's `trizone up` found the regions and write their settings, then run them without it."""
    await asyncio.to_thread(_found, version, data, options)
    regions = _regions_in(data)
    try:
        for region in regions:
            await region.start(version, *region.settings)
            await region.healthy()
        yield regions
    finally:
        for region in regions:
            region.kill(*region.processes)
