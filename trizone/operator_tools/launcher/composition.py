"""Decides which processes (*members*) make up the cluster of `trizone up`, and writes the settings of each."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from msgspec.structs import asdict, replace

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    Settings,
    StorageNodeSettings,
    format_settings,
)
from trizone.cluster.shown_settings import has_secret
from trizone.operator_tools.launcher.access import Access
from trizone.operator_tools.launcher.overrides import overridden
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory, ProcessRecord
from trizone.toolkit.local.ports import HOST

type Leaders = Literal["spread", "gathered"]
"""Whether the partitions' leaders are spread over all storage nodes, or kept together."""
REPLACE_AFTER_S = 300.0
"""How long a storage node must be silent before its replicas are rebuilt on other nodes."""
CORES_PER_NODE_TO_SPREAD = 2
"""With fewer cores than this for each storage node, gathered leaders are faster:
docs/developing/decisions/0005-where-leaders-sit.md."""
SECOND_FOLLOWER_DELAY_S = 0.02
"""The setting `second_follower_delay` for a cluster that is short of cores, and so gathers its leaders."""
AUTO_ADMIN = "auto-admin"
"""The first member of auto-admin; others are auto-admin-2 and so on."""
REPLICATOR = "replicator"


@dataclass(frozen=True)
class RegionPlan:
    """A cluster's multi-region settings: all region names, its replicator's address, and the other replicators in the
    format of `ReplicatorSettings.peers`. With `forwards`, its endpoint also serves the other regions.
    """

    names: tuple[str, ...]
    listen: str
    peers: tuple[str, ...]
    forwards: bool


@dataclass(frozen=True)
class ProcessSpec:
    """One process of the cluster: its status record and its settings."""

    record: ProcessRecord
    settings: Settings

    @property
    def name(self) -> str:
        """Its name, which is also that of its settings file and log."""
        return self.record.name


def node_names(cluster: ClusterFile) -> dict[str, str]:
    """Return each storage node's zone by its name, such as us-east-1a-1, in the order of the zones."""
    return {f"{zone}-{number}": zone for zone in cluster.zones for number in range(1, cluster.nodes_per_zone + 1)}


def auto_admin_names(count: int) -> list[str]:
    """Return the names auto-admin, auto-admin-2 and so on."""
    return [AUTO_ADMIN, *(f"{AUTO_ADMIN}-{number}" for number in range(2, count + 1))]


def router_names(count: int) -> list[str]:
    """Return the names router-1, router-2 and so on."""
    return [f"router-{number}" for number in range(1, count + 1)]


def ports_wanted(cluster: ClusterFile, routers: int) -> dict[str, tuple[str, ...]]:
    """Return the purposes for which each process needs its own port."""
    names = (*auto_admin_names(cluster.auto_admins), *node_names(cluster), *router_names(routers))
    return dict.fromkeys(names, ("listen", "metrics"))


def leaders_for(cluster: ClusterFile, cores: int, chosen: str | None = None) -> Leaders:
    """Return the default leader placement for this number of cores."""
    if chosen in ("spread", "gathered"):
        return "spread" if chosen == "spread" else "gathered"
    return "spread" if cores >= CORES_PER_NODE_TO_SPREAD * len(node_names(cluster)) else "gathered"


def compose(
    cluster: ClusterFile,
    data: Path,
    ports: dict[str, dict[str, int]],
    routers: int,
    port: int,
    leaders: Leaders,
    access: Access,
    regions: RegionPlan | None = None,
    host: str = HOST,
) -> list[ProcessSpec]:
    """Return all processes: auto-admins, storage nodes, routers and, with `regions`, a replicator.

    `ports` has their own ports, by process name and purpose. All routers also share the endpoint's `port`.
    """

    def address(name: str, purpose: str = "listen") -> str:
        return f"{HOST}:{ports[name][purpose]}"

    def add(name: str, role: str, listen: str, settings: Settings, zone: str | None = None) -> None:
        metrics = address(name, "metrics")
        record = ProcessRecord(name, role, cluster.region, zone, None, listen, metrics)
        members.append(ProcessSpec(record, replace(settings, metrics_listen=metrics, archive=archive)))

    members: list[ProcessSpec] = []
    archive = (data / "archive").absolute().as_uri()
    nodes = node_names(cluster)
    admins = auto_admin_names(cluster.auto_admins)
    seeds = tuple(map(address, nodes))
    auto_admins = tuple(map(address, admins))
    region_names = () if regions is None else regions.names
    for name in admins:
        admin = AutoAdminSettings(
            cluster_id=cluster.cluster_id,
            region=cluster.region,
            listen=address(name),
            data=str(data / name),
            peers=tuple(address(other) for other in admins if other != name),
            leaders=leaders,
            replace_after=REPLACE_AFTER_S,
        )
        add(name, "autoadmin", admin.listen, admin)
    for name, zone in nodes.items():
        node = StorageNodeSettings(
            cluster_id=cluster.cluster_id,
            region=cluster.region,
            name=name,
            zone=zone,
            listen=address(name),
            data=str(data / "nodes" / name),
            auto_admins=auto_admins,
            second_follower_delay=SECOND_FOLLOWER_DELAY_S if leaders == "gathered" else 0.0,
        )
        add(name, "storagenode", node.listen, node, zone)
    for name in router_names(routers):
        router = RouterSettings(
            cluster_id=cluster.cluster_id,
            region=cluster.region,
            name=name,
            listen=f"{host}:{port}",
            own_listen=address(name),
            auto_admins=auto_admins,
            seeds=seeds,
            auth=access.auth,
            key_file=access.key_file,
            credentials_file=access.credentials_file,
            regions=region_names,
            replicators=() if regions is None else (regions.listen,),
            forward_regions="except-us-east-1" if regions is not None and regions.forwards else "refuse",
            region_endpoints=tuple(f"{each}={(data.parent / each).resolve().as_uri()}" for each in region_names),
            region_archives=tuple(
                f"{other}={(data.absolute().parent / other / 'archive').as_uri()}"
                for other in region_names
                if other != cluster.region
            ),
        )
        add(name, "router", address(name), router)
    if regions is not None:
        replicator = ReplicatorSettings(
            cluster_id=cluster.cluster_id,
            region=cluster.region,
            name=REPLICATOR,
            listen=regions.listen,
            auto_admins=auto_admins,
            seeds=seeds,
            peers=regions.peers,
        )
        add(REPLICATOR, "replicator", regions.listen, replicator)
    return members


def with_settings(member: ProcessSpec, settings: Mapping[str, str]) -> ProcessSpec:
    """Return the member with these settings, as far as its service has them. Raises CommandError."""
    return ProcessSpec(member.record, overridden(member.settings, settings))


def write_settings(directory: DataDirectory, member: ProcessSpec) -> Path:
    """Write a member's settings file and return its path. Only the owner may read one that holds a secret."""
    path = directory.config / f"{member.name}.toml"
    head = f"# Written by `trizone up` at every start.\n# trizone {member.record.role} --config {path.name}\n"
    content = head.encode() + format_settings(member.settings)
    if has_secret(asdict(member.settings)):
        if exists(path) and path.stat().st_mode & 0o077:
            path.unlink()  # another account may have it open, or own it
        path.touch(0o600)
    if not exists(path) or path.read_bytes() != content:  # a restart has to work on a full disk
        path.write_bytes(content)
    return path
