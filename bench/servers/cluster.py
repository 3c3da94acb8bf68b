"""The measured processes: auto-admin and a router in the first zone, and a storage node in each of three zones."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.request import urlopen

from bench.gigabytes.cluster import wait_until
from bench.servers import traced_node
from bench.servers.links import ADDRESSES
from bench.servers.memory import memory_limit
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import SettingsFiles

NODES = tuple(ADDRESSES)
"""Each is named after its zone."""
ADMIN, ROUTER = "autoadmin", "router"
LISTEN = {
    ADMIN: (ADDRESSES["a"], 7000),
    **{node: (address, 7010) for node, address in ADDRESSES.items()},
    ROUTER: ("127.0.0.1", 8000),
}
"""A process has its metrics at the next port."""
ENDPOINT = "http://{}:{}".format(*LISTEN[ROUTER])
TIMEOUT_S = 60
NO_UPKEEP = {
    "scrub_bytes_per_second": 1,
    "ttl_sweep_interval": 10**6,
    "stream_retention": 10**8,
}
"""With these settings of the nodes, each read belongs to the measured load or job."""


class ServerCluster:
    """A cluster of the checkout `source`. Each process has its settings, its log and a data folder in `folder`."""

    def __init__(self, folder: Path, source: Path, sites: Mapping[str, str]) -> None:
        self.folder = folder
        self.client = connect(SettingsFiles([str(folder / f"{ROUTER}.toml")]))
        self._source, self._sites = source, sites
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self.start_late: Callable[[int], None] = lambda _memory_mib: None

    @property
    def nodes(self) -> list[str]:
        """The nodes that have been started."""
        return [node for node in NODES if node in self._processes]

    @property
    def node_pids(self) -> list[int]:
        return [self._processes[node].pid for node in self.nodes]

    @property
    def admin_pid(self) -> int:
        return self._processes[ADMIN].pid

    @contextmanager
    def running(self, node_settings: Mapping[str, object], memory_mib: int = 0, late: str = "") -> Iterator[None]:
        """Start all processes, wait until every partition serves, and kill them at the end. None is a default.

        The node `late` is left for `start_late`.
        """
        with ExitStack() as stack:

            def start(name: str, memory_mib: int) -> None:
                cgroup = stack.enter_context(memory_limit(memory_mib)) if memory_mib and name in NODES else None
                self._processes[name] = self._start(name, self._settings(name, node_settings), cgroup)
                stack.callback(_kill, self._processes[name])

            self._processes.clear()
            self.start_late = partial(start, late)
            for name in LISTEN:
                if name != late:
                    start(name, memory_mib)
            self.wait_until(self._serves, "the cluster to start")
            yield

    def stop(self) -> None:
        """Stop all processes cleanly."""
        for process in self._processes.values():
            process.terminate()
        for process in self._processes.values():
            process.wait()

    def require_alive(self) -> None:
        """Exit if a process has ended."""
        for name, process in self._processes.items():
            if (code := process.poll()) is not None:
                how = "was killed, probably for lack of memory" if code == -signal.SIGKILL else f"ended with {code}"
                sys.exit(f"The process {name} {how}. Its log ends with:\n{self.log(name)[-2000:]}")

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        """Poll until the condition holds. Exit if a process ends."""

        def holds() -> object:
            self.require_alive()
            return condition()

        wait_until(holds, what)

    def wait_for_preferred_leaders(self) -> None:
        """Wait for the hand-overs that follow each start after about 20 s, if other replicas won the elections."""

        def are_preferred() -> bool:
            topology = self.client.with_admin(lambda admin: admin.topology())
            leaders = {each.partition: each.leader for each in self.client.status().partitions}
            return all(
                leaders.get(each.id) == topology.nodes[place.node].name
                for each in topology.partitions.values()
                if (place := each.replica(each.preferred_leader))
            )

        self.wait_until(lambda: are_preferred() and self._serves(), "the preferred leaders")

    def metric(self, name: str, *nodes: str) -> list[float]:
        """Return all values of one metric, of these nodes or else of all."""
        try:
            pages = "".join(_get(node, "/metrics") for node in nodes or self.nodes)
        except OSError:
            time.sleep(1)  # until a killed process has ended
            self.require_alive()
            raise
        return [float(value) for value in re.findall(rf"(?m)^trizone_storagenode_{name}(?:{{.*}})? (\S+)$", pages)]

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def _serves(self) -> bool:
        try:
            for name in self._processes:
                _get(name, "/readyz")
            return sum(self.metric("leaders_serving")) >= max(self.metric("replicas"))
        except OSError:
            return False

    def _settings(self, name: str, node_settings: Mapping[str, object]) -> dict[str, object]:
        address, port = LISTEN[name]
        common: dict[str, object] = {
            "cluster_id": "servers",
            "join_token": "only-for-this-benchmark",
            "consistent_reads": "confirm",
            "archive": (self.folder / "archive").as_uri(),
            "listen": f"{address}:{port}",
            "metrics_listen": f"{address}:{port + 1}",
        }
        data = str(self.folder / name / "data")
        if name == ADMIN:
            return common | {"data": data, "splits_at_once": 0}
        common |= {"name": name, "auto_admins": ["{}:{}".format(*LISTEN[ADMIN])]}
        return common if name == ROUTER else {**common, "data": data, "zone": name, **NO_UPKEEP, **node_settings}

    def _start(self, name: str, settings: Mapping[str, object], cgroup: Path | None) -> subprocess.Popen[bytes]:
        config = self.folder / f"{name}.toml"
        lines = [f"{key} = {json.dumps(value)}\n" for key, value in settings.items() if value is not None]
        config.write_text("".join(lines))
        command = ["setpriv", "--pdeathsig=KILL"]
        if cgroup:
            command += ["sh", "-c", 'echo 0 > "$0" && exec "$@"', str(cgroup)]
        if name in NODES:
            program = f"import runpy, sys; sys.exit(runpy.run_path({traced_node.__file__!r})['main']())"
            command += ["nsenter", f"--net={self._sites[name]}", sys.executable, "-c", program, "storagenode"]
        else:
            command += [sys.executable, "-m", "trizone", name]
        with (self.folder / f"{name}.log").open("ab") as log:
            return subprocess.Popen(
                [*command, "--config", config],
                cwd=self._source,
                env=os.environ | {"AWS_EC2_METADATA_DISABLED": "true"},
                stdout=log,
                stderr=log,
                start_new_session=True,
            )


def _get(name: str, path: str) -> str:
    address, port = LISTEN[name]
    with urlopen(f"http://{address}:{port + 1}{path}", timeout=TIMEOUT_S) as answer:
        return str(answer.read(), "utf-8")


def _kill(process: subprocess.Popen[bytes]) -> None:
    """End a process and its children."""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
