"""The options of `trizone up`, and the checks that they pass before anything is written."""

import ipaddress
import math
import os
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from trizone.cluster.ids import ZONE_LETTERS
from trizone.cluster.runtime.ballast import ADMIN_BALLAST_BYTES, node_ballast_bytes
from trizone.cluster.settings import FIRST_LOG_SEGMENT_BYTES, StorageNodeSettings
from trizone.errors import CommandError
from trizone.operator_tools.launcher.console import check_installed
from trizone.operator_tools.launcher.overrides import overridden
from trizone.operator_tools.launcher.seed import is_due
from trizone.toolkit.local.data_directory import Auth, DataDirectory
from trizone.toolkit.local.ports import HOST, resolve

PER_PROCESS = {
    "listen": "use --host and --port",
    "data": "use --data",
    "ephemeral": "use --ephemeral",
    **dict.fromkeys(("tls_certificate", "tls_key"), "use --tls"),
    **dict.fromkeys(
        ("own_listen", "metrics_listen", "advertise", "router_advertise"), "trizone status shows the addresses"
    ),
    **dict.fromkeys(
        ("name", "zone", "router_zone", "data_slots", "peers"), "to choose it, start each process with --config"
    ),
}
"""Settings that differ from process to process, with what to do instead of --set."""
SIZE_SETTINGS = ("log_segment_bytes", "disk_reserve_bytes")
"""Settings that decide how much disk a first start needs. The launcher validates all others against each process."""
MIB = 1 << 20
SEGMENTS_AT_START = 2
"""A new log allocates its first segment and one in reserve."""
OTHER_FILES_BYTES = 8 * MIB
"""Room for the catalog, settings, logs and a first table."""


@dataclass(frozen=True)
class UpOptions:
    """The options of `trizone up`. None keeps an existing cluster's value, or takes the default for a new one."""

    data: Path
    port: int = 8000
    nodes_per_zone: int | None = None
    auto_admins: int | None = None
    routers: int = 1
    region: str | None = None
    ephemeral: bool = False
    single_process: bool = False
    auth: Auth | None = None
    credentials: Path | None = None
    key_file: Path | None = None
    tls: bool = False  # stays on for later starts
    encrypt: bool = False  # likewise
    encryption_key_file: Path | None = None
    settings: Mapping[str, str] = field(default_factory=dict)
    """Settings from docs/running/configuration.md, applied to every process that has them."""
    unset: Sequence[str] = ()
    former: Mapping[str, str] = field(default_factory=dict)
    """The settings that the data directory remembers."""
    taken: Mapping[str, str] = field(default_factory=dict)
    """Those of them that this start takes over. They are part of `settings`."""
    host: str = HOST
    """The endpoint's IPv4 address or name. All other ports stay on loopback."""
    detach: bool = False
    console: bool = False
    console_port: int | None = None
    dax_port: int | None = None
    """The port of the cache for DAX clients. 0: a free one. None: there is no cache."""
    container: bool = False
    """Started by the image's own command, which may serve all addresses without authentication."""
    stack: tuple[str, ...] = ()
    """A template's path and options, as words of a command line."""
    seed: Path | None = None
    append: bool = False

    def with_temporary_key(self, path: Path) -> UpOptions:
        """Return an ephemeral cluster's options, with `path` as the default key file if it uses authentication."""
        return self if self.auth in (None, "off") else replace(self, key_file=self.key_file or path)


def check_inputs(options: UpOptions, folders: Sequence[Path]) -> None:
    """Run the checks that also apply to `--single-process`. Raises CommandError."""
    for name in options.settings:
        if name in PER_PROCESS:
            raise CommandError(f"--set: {name} is a setting of a single process; {PER_PROCESS[name]}.")
    if options.console:
        check_installed()
    if options.stack and not os.path.exists(options.stack[0]):
        raise CommandError(f"The template {options.stack[0]} does not exist.")
    # The seed, a path with initial items, is loaded only once and into the first region. Later it need not exist.
    if is_due(options.seed, folders[0]) and not os.path.exists(options.seed or ""):
        raise CommandError(f"The seed {options.seed} does not exist.")
    _check_encoding(options, folders)


def check_options(options: UpOptions, folders: Sequence[Path]) -> None:
    """Check that a cluster can start in each of `folders`. Raises CommandError."""
    check_inputs(options, folders)
    # Build a storage node's settings with dummy names, only to get the sizes after defaults and --set.
    sizes = {name: value for name, value in options.settings.items() if name in SIZE_SETTINGS}
    node = overridden(StorageNodeSettings(cluster_id="-", name="-", zone="-", data="-"), sizes)
    new_nodes = 0
    for folder in folders:
        cluster = DataDirectory(folder).cluster() if os.path.exists(folder / "cluster.json") else None
        auth = options.settings.get("auth") or options.auth or (cluster.auth if cluster else "off")
        _check_host(options, auth)
        uses_tls = options.tls or (cluster is not None and cluster.tls)
        if options.dax_port is not None and not uses_tls:
            _check_plain_cache(options, auth)
        if not os.path.exists(folder / "nodes"):  # a cluster with data must start on a full disk, to serve reads
            nodes_per_zone = options.nodes_per_zone or (cluster.nodes_per_zone if cluster else 1)
            new_nodes += len(ZONE_LETTERS) * nodes_per_zone
    if new_nodes:
        _check_space(folders[0].absolute(), new_nodes, len(folders) * (options.auto_admins or 1), node)


def _check_encoding(options: UpOptions, folders: Sequence[Path]) -> None:
    paths = [
        str(path.absolute())
        for path in (*folders, options.credentials, options.key_file, options.encryption_key_file)
        if path
    ]
    for text in (*paths, *options.settings.values()):
        try:
            text.encode()
        except UnicodeEncodeError:
            raise CommandError(f"{text!r} is not UTF-8, so a settings file cannot hold it.") from None


def _check_host(options: UpOptions, auth: str) -> None:
    if auth != "enforce" and not options.container and not ipaddress.ip_address(resolve(options.host)).is_loopback:
        raise CommandError(f"--host {options.host} lets other machines connect, so it needs --auth enforce.")


def _check_plain_cache(options: UpOptions, auth: str) -> None:
    if auth != "off" and not ipaddress.ip_address(resolve(options.host)).is_loopback:
        raise CommandError("Beyond loopback --dax needs --tls, because a DAX client's signature can be replayed.")


def _check_space(folder: Path, nodes: int, admins: int, settings: StorageNodeSettings) -> None:
    """Raise CommandError unless the folder's disk has room for the first start of these processes."""
    # Ballast is disk space that a process reserves, so that it can still start when the disk is full.
    segment_bytes = min(settings.log_segment_bytes, FIRST_LOG_SEGMENT_BYTES)
    per_node = SEGMENTS_AT_START * segment_bytes + node_ballast_bytes(settings.log_segment_bytes, segment_bytes)
    needed = nodes * per_node + admins * ADMIN_BALLAST_BYTES + settings.disk_reserve_bytes + OTHER_FILES_BYTES
    existing = next(path for path in (folder, *folder.parents) if os.path.exists(path))
    free = shutil.disk_usage(existing).free
    if free < needed:
        smaller = (
            f", or use smaller logs with --set log_segment_bytes={MIB}" if settings.log_segment_bytes > MIB else ""
        )
        raise CommandError(
            f"A first start with {nodes} storage nodes needs {math.ceil(needed / MIB)} MiB of disk space, and "
            f"{existing} has {free // MIB} MiB free: make room or choose another disk with --data{smaller}."
        )
