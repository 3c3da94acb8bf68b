"""Which processes make up a cluster on one machine, and the settings of each."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeAlias

from msgspec.structs import replace

from trizone.cluster.configuration import PREFIX, with_values
from trizone.cluster.settings import (
    AutoAdminSettings,
    ReplicatorSettings,
    RouterSettings,
    S,
    Settings,
    SettingsError,
    StorageNodeSettings,
    format_settings,
)
from trizone.errors import CommandError
from trizone.launcher.access import Access
from trizone.local.data_directory import ClusterFile, DataDirectory, ProcessRecord
from trizone.local.ports import HOST

Leaders: TypeAlias = Literal["spread", "gathered"]
REPLACE_AFTER_S = 300.0
"""How long a storage node must be silent before its replicas are rebuilt on other nodes."""
CORES_PER_NODE_TO_SPREAD = 2
"""With fewer cores than this for each storage node, gathered leaders are faster:
docs/developing/decisions/0005-where-leaders-sit.md."""
SECOND_FOLLOWER_DELAY_S = 0.02
"""For a cluster that is short of cores, and so gathers its leaders."""
AUTO_ADMIN = "auto-admin"
"""The first member of auto-admin; others are auto-admin-2 and so on."""
REPLICATOR = "replicator"


@dataclass(frozen=True)
class RegionPlan:
    """A cluster's multi-region settings: all region names, its replicator's address, and the other replicators in the
    format of `ReplicatorSettings.peers`.
    """

    names: tuple[str, ...]
    listen: str
    peers: tuple[str, ...]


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
    """Zone by node name: us-east-1a-1 and so on, zone by zone."""
    return {f"{zone}-{number}": zone for zone in cluster.zones for number in range(1, cluster.nodes_per_zone + 1)}


def auto_admin_names(count: int) -> list[str]:
    """auto-admin, auto-admin-2 and so on."""
    return [AUTO_ADMIN, *(f"{AUTO_ADMIN}-{number}" for number in range(2, count + 1))]


def router_names(count: int) -> list[str]:
    """router-1 and so on."""
    return [f"router-{number}" for number in range(1, count + 1)]


def ports_wanted(cluster: ClusterFile, routers: int) -> dict[str, tuple[str, ...]]:
    """The purposes for which each process needs its own port."""
    names = (*auto_admin_names(cluster.auto_admins), *node_names(cluster), *router_names(routers))
    return dict.fromkeys(names, ("listen", "metrics"))


def leaders_for(cluster: ClusterFile, cores: int) -> Leaders:
    """The default leader placement for this number of cores."""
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
    replace_after: float = REPLACE_AFTER_S,
    host: str = HOST,
) -> list[ProcessSpec]:
    """All members: auto-admin's, then the storage nodes, then the routers that share `port`, and the replicator of a
    cluster that is one of several `regions`."""

    def address(name: str, purpose: str = "listen") -> str:
        return f"{HOST}:{ports[name][purpose]}"

    def record(name: str, role: str, zone: str | None = None) -> ProcessRecord:
        return ProcessRecord(name, role, cluster.region, zone, None, address(name), address(name, "metrics"))

    nodes = node_names(cluster)
    admins = auto_admin_names(cluster.auto_admins)
    auto_admins = [
        ProcessSpec(
            record(name, "autoadmin"),
            AutoAdminSettings(
                cluster_id=cluster.cluster_id,
                region=cluster.region,
                listen=address(name),
                metrics_listen=address(name, "metrics"),
                data=str(data / name),
                peers=tuple(address(other) for other in admins if other != name),
                leaders=leaders,
                replace_after=replace_after,
            ),
        )
        for name in admins
    ]
    storage_nodes = [
        ProcessSpec(
            record(name, "storagenode", zone),
            StorageNodeSettings(
                cluster_id=cluster.cluster_id,
                region=cluster.region,
                name=name,
                zone=zone,
                listen=address(name),
                metrics_listen=address(name, "metrics"),
                data=str(data / "nodes" / name),
                auto_admins=tuple(address(admin) for admin in admins),
                second_follower_delay=SECOND_FOLLOWER_DELAY_S if leaders == "gathered" else 0.0,
            ),
        )
        for name, zone in nodes.items()
    ]
    router_members = [
        ProcessSpec(
            record(name, "router"),
            RouterSettings(
                cluster_id=cluster.cluster_id,
                region=cluster.region,
                name=name,
                listen=f"{host}:{port}",
                own_listen=address(name),
                metrics_listen=address(name, "metrics"),
                auto_admins=tuple(address(admin) for admin in admins),
                seeds=tuple(address(node) for node in nodes),
                auth=access.auth,
                key_file=access.key_file,
                credentials_file=access.credentials_file,
                regions=() if regions is None else regions.names,
                replicators=() if regions is None else (regions.listen,),
                region_archives=tuple(
                    f"{other}={(data.absolute().parent / other / 'archive').as_uri()}"
                    for other in (regions.names if regions else ())
                    if other != cluster.region
                ),
            ),
        )
        for name in router_names(routers)
    ]
    replicators = []
    if regions is not None:
        metrics = address(REPLICATOR, "metrics")
        replicators = [
            ProcessSpec(
                ProcessRecord(REPLICATOR, "replicator", cluster.region, None, None, regions.listen, metrics),
                ReplicatorSettings(
                    cluster_id=cluster.cluster_id,
                    region=cluster.region,
                    name=REPLICATOR,
                    listen=regions.listen,
                    metrics_listen=metrics,
                    auto_admins=tuple(address(admin) for admin in admins),
                    seeds=tuple(address(node) for node in nodes),
                    peers=regions.peers,
                ),
            )
        ]
    archive = (data / "archive").absolute().as_uri()
    members = (*auto_admins, *storage_nodes, *router_members, *replicators)
    return [ProcessSpec(member.record, replace(member.settings, archive=archive)) for member in members]


_VARIABLE = re.compile(rf"The environment variable {PREFIX}(\w+)")


def with_settings(member: ProcessSpec, settings: Mapping[str, str]) -> ProcessSpec:
    """The member with these settings, as far as its service has them. Raises CommandError."""
    return ProcessSpec(member.record, overridden(member.settings, settings))


def overridden(settings: S, values: Mapping[str, str]) -> S:
    """The settings with the values of --set. Raises CommandError."""
    try:
        changed = with_values(settings, values)
    except SettingsError as error:
        text = _VARIABLE.sub(lambda found: found[1].lower(), str(error))
        raise CommandError(f"--set: {text}") from error
    for name in values:
        if getattr(changed, name, None) == math.inf and name != "roll_call_seconds":
            raise CommandError(f"--set: {name} has a wrong value: expected a finite number.")
    return changed


def write_settings(directory: DataDirectory, member: ProcessSpec) -> Path:
    """Write a member's settings file; its path."""
    path = directory.config / f"{member.name}.toml"
    head = f"# Written by `trizone up` at every start.\n# trizone {member.record.role} --config {path.name}\n"
    content = head.encode() + format_settings(member.settings)
    secrets = (name for name in member.settings.__struct_fields__ if name.endswith("_secret_access_key"))
    if any(getattr(member.settings, name) for name in secrets):
        path.touch(0o600)
        path.chmod(0o600)
    if not path.exists() or path.read_bytes() != content:  # a restart has to work on a full disk
        path.write_bytes(content)
    return path
