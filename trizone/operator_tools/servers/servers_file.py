"""Reads the file that lists a cluster's servers and zones. Pure.

Its names and paths end up in units, scripts and other programs' settings, so they may have only harmless characters.
"""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from ipaddress import AddressValueError, IPv4Address
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from trizone.cluster.configuration import problem_text
from trizone.cluster.runtime.text_files import TextError, closest, parse_toml, suggestion
from trizone.cluster.security.access import DOMAIN
from trizone.cluster.settings import NO_ARCHIVE
from trizone.errors import CommandError

SERVERS_MAX: Final = 1_000
PROCESSES_MAX: Final = 32
"""The most storage nodes, and the most routers, of one server."""
STATE_FOLDER: Final = "/var/lib/trizone"
_LABEL: Final = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
_HOST: Final = re.compile(rf"(?=.{{1,200}}\Z){_LABEL}(?:\.{_LABEL})*")
_ZONE: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")
_FOLDER: Final = re.compile(r"(?:/[A-Za-z0-9_][A-Za-z0-9_.-]{0,100}){1,20}/?")
_HIDDEN_FOLDERS: Final = ("home", "root", "tmp", "var/tmp", "run", "dev", "proc", "sys", "etc", "usr", "boot")
"""The unit hides these from its process, or they are no place for data."""

type _Count = Annotated[int, Meta(ge=0, le=PROCESSES_MAX)]


class BackupPlan(msgspec.Struct, frozen=True):
    """The section [backups]."""

    every_hours: Literal[2, 3, 4, 6, 8, 12, 24] = 24
    hour: Annotated[int, Meta(ge=0, le=23)] = 2
    keep: Annotated[int, Meta(ge=1, le=1_000)] = 7


class _ServerSection(msgspec.Struct):
    nodes: _Count | None = None
    disks: Annotated[list[str], Meta(max_length=PROCESSES_MAX)] | None = None
    routers: _Count = 1
    auto_admin: bool = False


class _TopSection(msgspec.Struct):
    region: str = "us-east-1"
    endpoint: str = ""
    zones: dict[str, Any] = {}
    servers: dict[str, Any] = {}
    settings: dict[str, Any] = {}
    backups: dict[str, Any] | None = None


@dataclass(frozen=True)
class ListedServer:
    """One server. `folders` has the data directory of each storage node, and `index` is its place in its zone."""

    host: str
    zone: str
    index: int
    folders: tuple[str, ...]
    routers: int
    wants_auto_admin: bool


def numbered(name: str, number: int) -> str:
    """Return the name of the first, second or a later thing of a kind: `router`, `router-2` and so on."""
    return name if number == 1 else f"{name}-{number}"


def is_address(host: str) -> bool:
    """Return whether a host is the IPv4 address of one machine."""
    try:
        address = IPv4Address(host)
    except AddressValueError:
        return False
    return not (address.is_unspecified or address.is_multicast or address.is_reserved)


class ServersFile:
    """The checked content of the file. All mistakes raise CommandError, with their key."""

    def __init__(self, name: str, content: bytes) -> None:
        self.name = name
        try:
            document = parse_toml(content)
        except TextError as error:
            raise CommandError(f"{name} is not a TOML file: {str(error).rstrip('.')}.") from None
        top = self._section(document, _TopSection)
        if not re.fullmatch(_LABEL, top.region):
            raise self.mistake(f"{top.region!r} is no region, such as eu-central-1", "region")
        self.region, self.settings, self._zones = top.region, top.settings, top.zones
        self.servers = self._servers(top.servers)
        self.endpoint_host, self.endpoint_port = self._endpoint(top.endpoint)
        self.backups = None if top.backups is None else self._section(top.backups, BackupPlan, "backups")
        if self.backups and self.settings.get("archive", "") in ("", NO_ARCHIVE):
            raise self.mistake('backups need a place, such as archive = "s3://bucket" under [settings]', "backups")

    def mistake(self, problem: str, *path: str) -> CommandError:
        """Return the error for a problem with the key at `path`."""
        key = ".".join(f'"{part[:200]}"' if "." in part else part[:200] for part in path)
        return CommandError(f"{self.name}, {key}: {problem}." if key else f"{self.name}: {problem}.")

    def checked_folder(self, folder: str, *path: str) -> str:
        """Return a folder that a service is to write to, without a final slash."""
        if not _FOLDER.fullmatch(folder):
            raise self.mistake(f"{folder!r} must be an absolute path of letters, digits, dots, _ and -", *path)
        if hidden := next((each for each in _HIDDEN_FOLDERS if f"{folder}/".startswith(f"/{each}/")), None):
            raise self.mistake(f"services cannot keep data in /{hidden}. Use a folder in /mnt or /srv", *path)
        return folder.rstrip("/")

    def _section[Section: msgspec.Struct](self, table: object, kind: type[Section], *path: str) -> Section:
        known = kind.__struct_fields__
        for key in table if isinstance(table, dict) else ():
            if key not in known:
                raise self.mistake(f"{key!r} is unknown here. Use {', '.join(known)}", *path, key)
        try:
            return msgspec.convert(table, kind)
        except msgspec.ValidationError as error:
            problem, _, place = str(error).partition(" - at `$.")
            path = (*path, *re.findall(r"^\w+", place))
            problem = "expected 2, 3, 4, 6, 8, 12 or 24" if path[-1] == "every_hours" else problem_text(problem)
            raise self.mistake(f"{path[-1]} has a wrong value: {problem}", *path) from None

    def _endpoint(self, endpoint: str) -> tuple[str, int]:
        if not endpoint:
            problem = 'name the load balancer above the first section, as in endpoint = "https://db.example.com"'
            raise self.mistake(problem, "endpoint")
        host, _, port = endpoint.lower().removeprefix("https://").removesuffix("/").partition(":")
        if not (_is_host(host) and re.fullmatch(r"(?:[1-9][0-9]{0,4})?", port) and int(port or 0) <= 65_535):
            problem = "endpoint must be https:// and a name or address that clients can reach, with a port up to 65535"
            raise self.mistake(problem, "endpoint")
        return host, int(port or 443)

    def _servers(self, sections: dict[str, Any]) -> list[ListedServer]:
        places: dict[str, tuple[str, int]] = {}
        for host, zone, index in self._hosts():
            if first := places.get(host):
                raise self.mistake(f"{host} is already in {first[0]}", "zones", zone)
            places[host] = zone, index
        keys = self._section_keys(sections, places)
        servers = [self._server(host, *place, keys.get(host, ""), sections) for host, place in places.items()]
        for zone in self._zones:
            if not any(each.folders for each in servers if each.zone == zone):
                raise self.mistake(f"{zone} needs a server with a storage node", "zones", zone)
        if not any(each.routers for each in servers):
            raise self.mistake("no server has a router", "servers")
        return servers

    def _hosts(self) -> Iterator[tuple[str, str, int]]:
        for zone, hosts in self._zones.items():
            if not _ZONE.fullmatch(zone):
                raise self.mistake(f"the zone {zone!r} may have only letters, digits, dots, _ and -", "zones", zone)
            if not (isinstance(hosts, list) and all(isinstance(host, str) for host in hosts)):
                raise self.mistake(f'the zone {zone} needs a list, such as ["a1.example.com"]', "zones", zone)
        if len(self._zones) != 3:
            raise self.mistake(f"[zones] needs three zones, and has {len(self._zones)}", "zones")
        if sum(map(len, self._zones.values())) > SERVERS_MAX:
            raise self.mistake(f"a cluster can have {SERVERS_MAX:,} servers", "zones")
        for zone, hosts in self._zones.items():
            for index, host in enumerate(hosts):
                if not _is_host(host.lower()):
                    problem = f"{host[:80]!r} must be a host name or IPv4 address that others can reach, without a port"
                    raise self.mistake(problem, "zones", zone)
                yield host.lower(), zone, index

    def _section_keys(self, keys: Collection[str], hosts: Collection[str]) -> dict[str, str]:
        """Return the key of each host that has one under [servers]. Host names ignore case."""
        found: dict[str, str] = {}
        for key in keys:
            if whole := key.lower() not in hosts and next((h for h in hosts if h.startswith(f"{key}.")), ""):
                raise self.mistake(f'write the whole name in quotes: [servers."{whole}"]', "servers", key)
            if key.lower() not in hosts:
                error = self.mistake(f"{key!r} is in no zone", "servers", key)
                raise CommandError(f"{error}{suggestion(closest(key, hosts))}")
            if found.setdefault(key.lower(), key) != key:
                raise self.mistake(f"{key} has two sections", "servers", key)
        return found

    def _server(self, host: str, zone: str, index: int, key: str, sections: dict[str, Any]) -> ListedServer:
        given = self._section(sections.get(key, {}), _ServerSection, "servers", key)
        if given.disks is None:
            count = 1 if given.nodes is None else given.nodes
            folders = [numbered(f"{STATE_FOLDER}/storagenode", number + 1) for number in range(count)]
        else:
            folders = self._folders_on(given.disks, "servers", key, "disks")
            if given.nodes not in (None, len(folders)):
                raise self.mistake("each of the disks gets one node, so leave out nodes", "servers", key, "nodes")
        return ListedServer(host, zone, index, tuple(folders), given.routers, given.auto_admin)

    def _folders_on(self, disks: list[str], *path: str) -> list[str]:
        """Return a data directory on each disk. A disk that is listed again gets a further one."""
        disks = [self.checked_folder(disk, *path) for disk in disks]
        folders = [numbered(f"{disk}/storagenode", disks[: at + 1].count(disk)) for at, disk in enumerate(disks)]
        for disk in disks:
            if any(f"{disk}/".startswith(f"{each}/") for each in (*folders, f"{STATE_FOLDER}/autoadmin")):
                raise self.mistake(f"{disk} lies in the data directory of another process", *path)
        return folders


def _is_host(host: str) -> bool:
    if host.rpartition(".")[2].isdecimal():
        return is_address(host)
    return bool(_HOST.fullmatch(host)) and host != "localhost" and not host.endswith(f".{DOMAIN}")
