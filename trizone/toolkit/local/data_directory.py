"""The folder in which `trizone up` keeps a cluster.

cluster.json   the cluster's id and shape; made once, by the first start
settings.json  the settings that later starts take over; only its owner may read it
ports.json     loopback ports of every process, chosen once and kept while they are free
run.json       the endpoint and the processes of the start that is running; removed when it ends
lock           held by the launcher and all its children, for as long as one of them lives
config/ logs/  one file per process, and logs/launcher.log
nodes/ auto-admin*/  what the services store
"""

import fcntl
import json
import os
import shlex
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Annotated, Any, Literal

import msgspec
from msgspec import Meta

from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.system import processes
from trizone.cluster.system.files import FINDER_FILE, sync_file
from trizone.errors import CommandError, NoClusterError, explaining_os_errors

FORMAT = 1
REGIONS_FILE = "regions.json"
REGIONS_FORMAT = 1
CERTIFICATES_FOLDER = "certs"
"""Where `trizone up --tls` keeps certificates in the data directory."""
OWN_NAMES = {"lock", "config", "logs", "archive"}
"""The entries that a first start creates before it writes cluster.json, and the one that users may fill first."""
LOCK_TIMEOUT_S = 3.0
"""How long to wait for the lock. After a launcher was killed, its children need a moment to exit."""

type Auth = Literal["off", "warn", "enforce"]
Ports = dict[str, dict[str, Annotated[int, Meta(ge=1, le=65_535)]]]
"""The content of ports.json: ports by process and purpose."""


@dataclass
class ClusterFile:
    """The content of cluster.json. `zones` are full names, such as us-east-1a."""

    cluster_id: str
    region: str
    zones: Annotated[list[str], Meta(min_length=1)]
    nodes_per_zone: Annotated[int, Meta(ge=1)]
    auto_admins: Annotated[int, Meta(ge=1)] = 1
    format: int = FORMAT
    auth: Auth = "off"
    tls: bool = False
    encryption_key_file: str = ""
    encryption_key: str = ""
    """The id of that file's default key, which tells the file from others."""
    uses_kms: bool = False
    """It was started with `kms_endpoint`, which no later start may lack."""


@dataclass
class ProcessRecord:
    """A process as run.json and `trizone status` show it. Addresses are host:port; `pid` is None while it is down."""

    name: str
    role: str
    region: str
    zone: str | None
    pid: int | None
    address: str
    metrics: str
    https: bool = False


@dataclass
class RunFile:
    """The content of run.json."""

    endpoint: str
    launcher: int
    processes: list[ProcessRecord] = field(default_factory=list)
    is_single_process: bool = False


def draft_of(path: Path) -> Path:
    """Return the file that `write_json` fills before it takes the place of `path`."""
    return path.with_suffix(".new")


def write_json(path: Path, content: Any, *, durable: bool = True) -> None:
    """Replace a file atomically. With `durable`, a crash cannot leave a partial file either."""
    draft = draft_of(path)
    with draft.open("w", encoding="utf-8") as file:
        json.dump(content, file, indent=2)
        file.write("\n")
        if durable:
            file.flush()
            sync_file(file.fileno())
    draft.replace(path)


def hide_from_git(folder: Path) -> None:
    """Keep a new folder's data and secrets out of a repository around it. Raises OSError."""
    (folder / ".gitignore").write_text("*\n")


class DataDirectory:
    """A cluster's folder. Nothing is made or changed before `lock` has returned."""

    def __init__(self, path: Path) -> None:
        self.path = path.absolute()
        self.config = self.path / "config"
        self.logs = self.path / "logs"
        self._cluster_file = self.path / "cluster.json"
        self._lock: int | None = None

    def __str__(self) -> str:
        return str(self.path)

    @property
    def lock_descriptor(self) -> int:
        """The lock's file descriptor, which children inherit. Valid only while locked."""
        if self._lock is None:
            raise AssertionError("the data directory is not locked")
        return self._lock

    def lock(self, timeout_s: float = LOCK_TIMEOUT_S) -> None:
        """Create the folder if needed and lock it. Raises CommandError if it is in use or unusable."""
        with explaining_os_errors(f"The data directory {self} cannot be used"):
            self.path.mkdir(parents=True, exist_ok=True)
            foreign_files = {entry.name for entry in self.path.iterdir()} - OWN_NAMES - {FINDER_FILE}
            if REGIONS_FILE in foreign_files:
                raise CommandError(
                    f"The folder {self} holds several regions; add --regions, or name another with --data."
                )
            if foreign_files and not exists(self._cluster_file):
                raise CommandError(
                    f"The folder {self} is not empty and holds no Trizone cluster; name another with --data."
                )
            self._lock = os.open(self.path / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
            for folder in (self.config, self.logs):
                folder.mkdir(exist_ok=True)
        self._take(time.monotonic() + timeout_s)
        # On a system without /proc, this lets other commands verify that this process uses the folder.
        processes.declare_open(self.path / "lock")

    def _take(self, deadline: float) -> None:
        """Acquire the lock. Wait for it only while no living launcher holds it, and until `deadline`."""
        while not _try_lock(self.lock_descriptor):
            if time.monotonic() > deadline or self._has_living_owner():
                self.unlock()
                raise CommandError(f"The data directory {self} is in use by another Trizone.")
            time.sleep(0.05)

    def _has_living_owner(self) -> bool:
        run = self.run_file()
        return run is not None and processes.exists(run.launcher)

    def unlock(self) -> None:
        """Release the lock. Running children still hold it."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    def in_use(self) -> bool:
        """Return whether a cluster runs on this folder."""
        try:
            descriptor = os.open(self.path / "lock", os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            return False
        try:
            return not _try_lock(descriptor, fcntl.LOCK_SH)
        finally:
            os.close(descriptor)

    def is_lost(self) -> bool:
        """Return whether the locked folder was deleted, emptied, moved or replaced. False if that cannot be told."""
        try:
            if (lock := _status(self.path / "lock")) is None:
                return _status(self._cluster_file) is None
            return not os.path.samestat(lock, os.fstat(self.lock_descriptor))
        except OSError:
            return False

    def cluster(self) -> ClusterFile | None:
        """Read cluster.json; None before the first start. Raises CommandError if it is invalid."""
        content = self._read(self._cluster_file, dict[str, Any])
        if content is None:
            return None
        if content.get("format") != FORMAT:
            raise CommandError(
                f"{self._cluster_file} has format {content.get('format')}, and this Trizone reads {FORMAT}."
            )
        return _converted(content, ClusterFile, self._cluster_file)

    def write_cluster(self, cluster: ClusterFile) -> None:
        """Write the cluster's id and shape."""
        write_json(self._cluster_file, asdict(cluster))

    def settings(self) -> dict[str, str] | None:
        """Read the remembered settings; None if no start has saved any. Raises CommandError."""
        return self._read(self.path / "settings.json", dict[str, str])

    def write_settings(self, settings: dict[str, str]) -> None:
        """Remember these settings, which may hold secrets."""
        path = self.path / "settings.json"
        draft_of(path).unlink(missing_ok=True)
        draft_of(path).touch(0o600)
        write_json(path, settings)

    def ports(self) -> Ports:
        """Return the ports of the last start, or none if the file is damaged: others can be chosen."""
        try:
            return self._read(self.path / "ports.json", Ports) or {}
        except CommandError:
            return {}

    def write_ports(self, ports: Ports) -> None:
        """Keep the ports for later starts."""
        if ports != self.ports():  # a restart has to work on a full disk
            write_json(self.path / "ports.json", ports)

    def run_file(self) -> RunFile | None:
        """Return the record of the current run, or of a killed one; see `in_use`."""
        return self._read(self.path / "run.json", RunFile)

    def write_run(self, run: RunFile) -> None:
        """Record the running processes for `trizone status` and other commands."""
        write_json(self.path / "run.json", asdict(run), durable=False)

    def clear_run(self) -> None:
        """Remove the record of the run."""
        (self.path / "run.json").unlink(missing_ok=True)

    def _read[T](self, path: Path, kind: type[T]) -> T | None:
        """Read a JSON file as `kind`, or return None if it is missing. Raises CommandError."""
        try:
            content = json.loads(path.read_text(encoding="utf-8"))
        except FileNotFoundError, NotADirectoryError:
            return None
        except OSError as error:
            raise CommandError(f"{path} cannot be read: {error.strerror}.") from None
        except ValueError, RecursionError:
            raise CommandError(f"{path} cannot be read as JSON.") from None
        return _converted(content, kind, path)


def clusters_in(path: Path) -> list[DataDirectory]:
    """Return the cluster in a data directory, or each region of `trizone up --regions`. Raises CommandError."""
    directory = DataDirectory(path)
    if directory.cluster() is not None:
        return [directory]
    if exists(path / REGIONS_FILE) and (files := sorted(path.glob("*/cluster.json"))):
        return [DataDirectory(file.parent) for file in files]
    message = f"There is no cluster in {directory}; name its folder with --data, or its port with --port."
    if os.path.isfile(path.parent / "cluster.toml"):
        message += " On a server, name its settings: --config cluster.toml --config router.toml."
    raise NoClusterError(message)


def running_cluster(path: Path) -> DataDirectory:
    """Return the one cluster that runs in a data directory. Raises CommandError."""
    directory = clusters_in(path)[0]
    if directory.path != path.absolute():  # it is a region's subfolder
        raise CommandError(f"{path} holds several regions; name one, as in --data {shlex.quote(str(directory))}")
    if not directory.in_use():
        raise NoClusterError(f"The cluster in {directory} is not running.", code=1)
    return directory


def known_replicators(path: Path) -> dict[str, int]:
    """Read the replicators' ports by region from regions.json, in the order of the last start. Raises CommandError."""
    try:
        content: Any = json.loads((path / REGIONS_FILE).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return {}
    except OSError, ValueError, RecursionError:
        raise CommandError(f"{path / REGIONS_FILE} cannot be read as JSON.") from None
    found = None
    if isinstance(content, dict) and content.get("format") == REGIONS_FORMAT:
        found = content.get("replicators")
    if not isinstance(found, dict) or not all(isinstance(port, int) for port in found.values()):
        raise CommandError(f"{path / REGIONS_FILE} does not hold what Trizone writes there.")
    return found


def _converted[T](content: Any, kind: type[T], path: Path) -> T:
    try:
        return msgspec.convert(content, kind)
    except msgspec.ValidationError:
        raise CommandError(f"{path} does not hold what Trizone writes there.") from None


def _status(path: Path) -> os.stat_result | None:
    """Return a file's status, or None if there is no such file. Raises OSError for every other error."""
    try:
        return path.stat()
    except FileNotFoundError, NotADirectoryError:
        return None


def _try_lock(descriptor: int, kind: int = fcntl.LOCK_EX) -> bool:
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
