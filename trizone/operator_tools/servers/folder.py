"""Writes the folder of `trizone cluster generate`.

`secrets/` and `certs/` are created once, and lose only the certificates of processes that are gone. All else is derived
from them and from the servers' file. They are synced before any server's folder is written, the layout last, so secrets
that a server may have are never created again.
"""

import fcntl
import shutil
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.configuration import read_settings
from trizone.cluster.runtime.file_kinds import exists, is_file
from trizone.cluster.security.access import OPERATOR, ROUTER, STORAGE_NODE
from trizone.cluster.security.certificate_dates import lifetimes_in
from trizone.cluster.security.expiry import AUTHORITY
from trizone.cluster.settings import Settings, SettingsError
from trizone.cluster.system.files import sync_directory
from trizone.errors import CommandError, explaining_os_errors
from trizone.operator_tools.servers.cluster_secrets import make_admin, make_cluster_file, write_private
from trizone.operator_tools.servers.layout import PlacedProcess, ServerLayout, lay_out
from trizone.operator_tools.servers.neighbours import WAIT_FOR_NAMES, haproxy_settings, prometheus_settings
from trizone.operator_tools.servers.servers_file import ServersFile
from trizone.operator_tools.servers.settings_files import settings_files
from trizone.operator_tools.servers.units import shipped, unit_files
from trizone.toolkit.local.certificate_folder import has_its_key, read_certificate
from trizone.toolkit.local.certificates import HTTPS, new_authority, new_certificate, now, read_authority, write_pair

_ROUTER_SECRETS: Final = ("admin.toml", "access-keys.key")
_LOCK: Final = ".trizone-servers"
"""This file also marks the folder as one that may be written to."""


class GeneratedFolder(NamedTuple):
    """The outcome of a run. `changed` has the paths of the servers' folders and other files that must be copied."""

    former: ServerLayout
    layout: ServerLayout
    changed: list[Path]


class ServersFolder:
    """The generated folder of one cluster. Its methods raise CommandError."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._secrets, self._certs, self._hosts = root / "secrets", root / "certs", root / "hosts"
        self._layout_file = self._secrets / "layout.json"

    def generate(self, file: ServersFile, decommissioned: Collection[str]) -> GeneratedFolder:
        """Bring the folder up to date. A mistake in the file changes nothing."""
        with explaining_os_errors(f"{self._root} cannot be written"):
            former = self._former_layout()
            layout = lay_out(file, former)
            settings = settings_files(file, layout)
            units = unit_files(file, layout)
            _check_dropped_nodes(file, former, layout, decommissioned)
            if not (former.processes or layout.archive):
                problem = 'a new cluster needs a place for its backups, such as "s3://bucket", or "none" to go without'
                raise file.mistake(problem, "settings", "archive")
            with self._locked(former):
                self._provide_secrets(file, is_new=not former.processes)
                servers = {
                    host: self._server_files(file, processes, settings, units[host])
                    for host, processes in layout.by_host().items()
                }
                self._delete_certificates(_certificate_names(former) - _certificate_names(layout))
                self._save(layout)
                return GeneratedFolder(former, layout, self._write(file, layout, servers))

    def _former_layout(self) -> ServerLayout:
        if exists(self._layout_file) or (exists(self._hosts) and exists(self._root / _LOCK)):
            try:
                return msgspec.json.decode(_kept(self._layout_file), type=ServerLayout)
            except msgspec.DecodeError:
                raise _lost(self._layout_file) from None
        if exists(self._root) and any(self._root.iterdir()) and not exists(self._root / _LOCK):
            raise CommandError(f"{self._root} holds other files. Name an empty folder with --directory.")
        return ServerLayout()

    @contextmanager
    def _locked(self, former: ServerLayout) -> Iterator[None]:
        self._root.mkdir(mode=0o700, parents=True, exist_ok=True)
        with (self._root / _LOCK).open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if self._former_layout() != former:
                raise CommandError(f"Another command has just changed {self._root}. Run this one again.")
            yield

    def _provide_secrets(self, file: ServersFile, *, is_new: bool) -> None:
        path = self._secrets / "cluster.toml"
        if is_new:
            write_private(self._root / ".gitignore", b"*\n")
            make_admin(self._secrets)
            if not exists(path):
                make_cluster_file(path, file.region)
        try:
            cluster = read_settings(Settings, [str(path)], {})
        except SettingsError as error:
            raise CommandError(f"{error} {_lost(path)}") from None
        if cluster.region != file.region:
            raise file.mistake(f"the cluster in {self._root} keeps its region, {cluster.region}", "region")
        if is_new and not exists(self._certs / "ca.pem"):
            write_pair(self._certs, "ca", new_authority(cluster.cluster_id, now()))
        if not lifetimes_in(_kept(self._certs / "ca.pem"), AUTHORITY, "ca.pem"):
            raise _lost(self._certs / "ca.pem")

    def _delete_certificates(self, names: Collection[str]) -> None:
        """Delete these with their keys, so that they are neither renewed nor given to a later server of that name."""
        for name in names:
            (self._certs / f"{name}.pem").unlink(missing_ok=True)
            (self._certs / f"{name}-key.pem").unlink(missing_ok=True)

    def _save(self, layout: ServerLayout) -> None:
        for folder in (self._certs, self._secrets, self._root):
            sync_directory(folder)
        write_private(self._layout_file, msgspec.json.format(msgspec.json.encode(layout)))
        sync_directory(self._secrets)

    def _server_files(
        self,
        file: ServersFile,
        processes: list[PlacedProcess],
        settings: Mapping[PlacedProcess, bytes],
        units: Mapping[str, str],
    ) -> dict[str, bytes]:
        """Return a server's files by their paths in its folder, and issue the certificates that it lacks."""
        host = processes[0].host
        etc = {
            "server": f"{host}\n".encode(),
            "cluster.toml": _kept(self._secrets / "cluster.toml"),
            "ca.pem": _kept(self._certs / "ca.pem"),
        }
        for each in processes:
            etc[f"{each.instance}.toml"] = settings[each]
            etc |= self._certificate(host, each.role, each.instance)
        if any(each.role == ROUTER for each in processes):
            etc |= {name: _kept(self._secrets / name) for name in _ROUTER_SECRETS}
            etc |= self._certificate(host, OPERATOR, OPERATOR)
            etc |= self._certificate(host, HTTPS, HTTPS, file.endpoint_host, host, "localhost", "127.0.0.1")
        files = {f"etc/trizone/{name}": content for name, content in etc.items()}
        files |= {path: text.encode() for path, text in units.items()}
        checksums = "".join(f"{sha256(content).hexdigest()}  {path}\n" for path, content in files.items())
        return {**files, "checksums": checksums.encode()}

    def _certificate(self, host: str, role: str, stem: str, *names: str) -> dict[str, bytes]:
        """Return a certificate and its key. A new pair is issued unless a whole one has all the `names`."""
        name = f"{host}-{stem}"
        certificate, key = self._certs / f"{name}.pem", self._certs / f"{name}-key.pem"
        present = read_certificate(certificate) if exists(certificate) else None
        if present is None or not set(names).issubset(present.hosts) or not has_its_key(present, key):
            authority, cluster_id = read_authority(self._certs)
            hosts = sorted({*names, *(present.hosts if present else ())})  # clients may still use a former endpoint
            write_pair(self._certs, name, new_certificate(authority, cluster_id, role, name, hosts, now()))
        return {f"{stem}-key.pem": _kept(key), f"{stem}.pem": _kept(certificate)}

    def _write(self, file: ServersFile, layout: ServerLayout, servers: Mapping[str, Mapping[str, bytes]]) -> list[Path]:
        prometheus = {"prometheus.yml": prometheus_settings(layout), "trizone.rules.yml": shipped("trizone.rules.yml")}
        haproxy = haproxy_settings(layout, file.endpoint_port, file.settings.get("timer_scale", 1))
        folders = {
            **{self._hosts / host: files for host, files in servers.items()},
            self._root / "haproxy": {"haproxy.cfg": haproxy.encode(), "wait-for-names.conf": WAIT_FOR_NAMES.encode()},
            self._root / "prometheus": {name: text.encode() for name, text in prometheus.items()},
        }
        changed = [folder for folder, files in folders.items() if _update(folder, files)]
        for checksums in list(self._hosts.glob("*/checksums")):
            if checksums.parent not in folders:
                _update(checksums.parent, {})
        for name in ("haproxy", "prometheus"):  # they hold no secret, and other users must read their copies
            for path in folders[self._root / name]:
                (self._root / name / path).chmod(0o644)
        return changed


def _check_dropped_nodes(
    file: ServersFile, former: ServerLayout, layout: ServerLayout, decommissioned: Collection[str]
) -> None:
    """Refuse to drop a node that is not named as decommissioned, or to keep one that is."""
    for node in layout.of(STORAGE_NODE):
        if node.name in decommissioned:
            raise CommandError(
                f"{file.name} still has {node.name}, in {node.data}. Of the nodes on one disk, only the last can go. "
                "To use this one again, stop it, empty that folder and start it."
            )
    dropped = sorted(set(former.of(STORAGE_NODE)).difference(layout.processes))
    if unconfirmed := [each for each in dropped if each.name not in decommissioned]:
        raise CommandError(
            f"{file.name} no longer has the storage node in {unconfirmed[0].data} on {unconfirmed[0].host}. "
            f"First run `trizone node decommission {' '.join(each.name for each in unconfirmed)}`, "
            f"and then add --decommissioned {' '.join(each.name for each in dropped)}."
        )


def _update(folder: Path, files: Mapping[str, bytes]) -> bool:
    """Write these files, and delete those that only an earlier run wrote. Return whether anything has changed."""
    present = {str(path.relative_to(folder)): path for path in folder.rglob("*") if is_file(path)}
    listed = present["checksums"].read_text(errors="replace").split() if "checksums" in present else []
    for name in present.keys() & {*listed, "checksums"} - files.keys():
        present.pop(name).unlink()
    if not (present or files):
        shutil.rmtree(folder)
    outdated = [name for name, content in files.items() if name not in present or present[name].read_bytes() != content]
    for name in outdated:
        write_private(folder / name, files[name], syncs=False)
    return bool(outdated)


def _certificate_names(layout: ServerLayout) -> set[str]:
    """Return the names in `certs/` of the certificates that these processes need."""
    names = {f"{each.host}-{each.instance}" for each in layout.processes}
    return names | {f"{each.host}-{stem}" for each in layout.of(ROUTER) for stem in (OPERATOR, HTTPS)}


def _kept(path: Path) -> bytes:
    if not (exists(path) and (content := path.read_bytes())):
        raise _lost(path)
    return content


def _lost(path: Path) -> CommandError:
    return CommandError(f"{path} is missing or damaged. Restore it from a copy: a new one would not fit the cluster.")
