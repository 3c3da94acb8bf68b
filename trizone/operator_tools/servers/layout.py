"""Places a cluster's processes on its servers. Pure.

The layout is stored, so that a process keeps its name, port and folder however the file is reordered later.
"""

from collections.abc import Iterator
from itertools import count
from typing import Final

import msgspec

from trizone.cluster.security.access import AUTO_ADMIN, ROUTER, STORAGE_NODE
from trizone.operator_tools.servers.servers_file import STATE_FOLDER, ListedServer, ServersFile, numbered

_FIRST_PORTS: Final = {AUTO_ADMIN: 7001, STORAGE_NODE: 7100, ROUTER: 8000}
_FIRST_METRICS_PORTS: Final = {AUTO_ADMIN: 7501, STORAGE_NODE: 7600, ROUTER: 7700}


class PlacedProcess(msgspec.Struct, frozen=True, order=True):
    """One process. `number` counts those of its role on its server, from 1."""

    zone: str
    host: str
    role: str
    number: int = 1
    data: str = ""

    @property
    def instance(self) -> str:
        """The name of its unit's instance, its settings file and its certificate on the server."""
        return numbered(self.role, self.number)

    @property
    def name(self) -> str:
        """Its name in the status."""
        return f"{self.host}-{self.number}" if self.role == STORAGE_NODE else f"{self.host}-{self.instance}"

    @property
    def port(self) -> int:
        """The port at which it serves."""
        return _FIRST_PORTS[self.role] + self.number - 1

    @property
    def metrics_port(self) -> int:
        """The port of its metrics and health checks."""
        return _FIRST_METRICS_PORTS[self.role] + self.number - 1

    @property
    def address(self) -> str:
        """Where others call it."""
        return f"{self.host}:{self.port}"


class ServerLayout(msgspec.Struct, frozen=True):
    """All processes of a cluster. `seeds` are the nodes that routers ask while auto-admin is down."""

    processes: tuple[PlacedProcess, ...] = ()
    seeds: tuple[PlacedProcess, ...] = ()
    archive: str = ""

    def of(self, role: str) -> list[PlacedProcess]:
        """Return the processes of one role."""
        return [each for each in self.processes if each.role == role]

    def by_host(self) -> dict[str, list[PlacedProcess]]:
        """Return the processes of each server."""
        servers: dict[str, list[PlacedProcess]] = {}
        for each in self.processes:
            servers.setdefault(each.host, []).append(each)
        return servers


def lay_out(file: ServersFile, former: ServerLayout) -> ServerLayout:
    """Return the layout that follows `former`. Raises CommandError for a change that would harm the cluster."""
    before = former.by_host()
    processes = [each for server in file.servers for each in _workers(file, server, before.get(server.host, []))]
    processes += _auto_admins(file, former.of(AUTO_ADMIN))
    for each in processes:
        if each.host == file.endpoint_host and file.endpoint_port in (each.port, each.metrics_port):
            raise file.mistake(f"the load balancer cannot have the port of {each.name}", "endpoint")
    used = {each.host for each in processes}
    for server in file.servers:
        if server.host not in used:
            raise file.mistake(f"{server.host} has no process to run", "zones", server.zone)
    seeds = {each.zone: each for each in reversed(processes) if each.role == STORAGE_NODE}
    seeds |= {each.zone: each for each in former.seeds if each in processes}
    return ServerLayout(tuple(sorted(processes)), tuple(sorted(seeds.values())), file.settings.get("archive", ""))


def _workers(file: ServersFile, server: ListedServer, former: list[PlacedProcess]) -> Iterator[PlacedProcess]:
    """Yield a server's storage nodes and routers. A node's number stays with its folder."""
    numbers = {each.data: each.number for each in former if each.role == STORAGE_NODE}
    if numbers and former[0].zone != server.zone:
        problem = f"{server.host} holds data of {former[0].zone}. Decommission and remove it before it changes its zone"
        raise file.mistake(problem, "zones", server.zone)
    free = (number for number in count(1) if number not in numbers.values())
    for folder in server.folders:
        yield PlacedProcess(server.zone, server.host, STORAGE_NODE, numbers.get(folder) or next(free), folder)
    for number in range(1, server.routers + 1):
        yield PlacedProcess(server.zone, server.host, ROUTER, number)


def _auto_admins(file: ServersFile, former: list[PlacedProcess]) -> list[PlacedProcess]:
    """Return a member for each zone: on the server that asks for it, or that has it, or else on the first."""
    former_hosts, chosen = {each.host for each in former}, []
    for zone in dict.fromkeys(server.zone for server in file.servers):
        servers = [each for each in file.servers if each.zone == zone]
        asking = [each for each in servers if each.wants_auto_admin]
        if len(asking) > 1:
            problem = f"the auto-admin of {zone} is already on {asking[0].host}"
            raise file.mistake(problem, "servers", asking[1].host, "auto_admin")
        chosen.append((asking or [each for each in servers if each.host in former_hosts] or servers)[0])
    moved = [each for each in chosen if former and each.host not in former_hosts]
    if len(moved) > 1:
        problem = "two auto-admins would move at once. Change one zone, install it, and wait for a healthy status"
        raise file.mistake(problem, "zones", moved[1].zone)
    return [PlacedProcess(each.zone, each.host, AUTO_ADMIN, 1, f"{STATE_FOLDER}/{AUTO_ADMIN}") for each in chosen]
