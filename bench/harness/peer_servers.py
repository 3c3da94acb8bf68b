"""Other servers of DynamoDB's API: installs them into a folder of their own, and starts them.

All are single processes that keep one copy. Only roto's durable mode syncs before it answers.
"""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(".peers")
START_S = 30.0
PYTHON_PACKAGES = ("ministack==1.5.33", "roto-aws==0.10.1")
NODE_PACKAGES = ("dynalite@4.0.0",)
_ROTO = FOLDER / "venv/bin/roto-server"
_DYNALITE_PACKAGE = FOLDER / "node_modules/dynalite"


@dataclass(frozen=True)
class Peer:
    """A server that is compared. `{port}` and `{data}` are filled into its command."""

    name: str
    note: str
    command: tuple[str, ...]
    environment: tuple[tuple[str, str], ...] = ()


_DYNALITE = (
    *("node", f"{FOLDER}/node_modules/dynalite/cli.js", "--host", "127.0.0.1", "--port", "{port}"),
    *("--createTableMs", "0", "--deleteTableMs", "0"),
)
PEERS = (
    Peer("dynalite memory", "in memory", _DYNALITE),
    Peer("dynalite disk", "on disk, not synced", (*_DYNALITE, "--path", "{data}")),
    Peer("roto memory", "in memory", (f"{FOLDER}/venv/bin/roto-server", "--port", "{port}", "--ephemeral")),
    Peer(
        "roto durable",
        "synced before each answer",
        (f"{FOLDER}/venv/bin/roto-server", "--port", "{port}", "--durable", "--data-dir", "{data}"),
    ),
    Peer(
        "ministack",
        "in memory",
        (f"{FOLDER}/venv/bin/ministack",),
        (("BIND_HOST", "127.0.0.1"), ("GATEWAY_PORT", "{port}"), ("IOT_MTLS_ENABLED", "0"), ("LOG_LEVEL", "WARNING")),
    ),
)


def are_installed() -> bool:
    """Return whether `install` has nothing left to do."""
    return _ROTO.exists() and _DYNALITE_PACKAGE.exists()


def install() -> None:
    """Install the missing peers."""
    python = FOLDER / "venv"
    if not _ROTO.exists():
        subprocess.run([sys.executable, "-m", "venv", str(python)], check=True)
        subprocess.run([str(python / "bin" / "pip"), "install", "-q", *PYTHON_PACKAGES], check=True)
    if not _DYNALITE_PACKAGE.exists():
        subprocess.run(["npm", "install", "--silent", "--prefix", str(FOLDER), *NODE_PACKAGES], check=True)


@contextmanager
def started(peer: Peer, data: Path) -> Iterator[tuple[str, list[int]]]:
    """A peer that runs: its endpoint and process id."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        filled = {"port": probe.getsockname()[1], "data": data}
    environment = {**os.environ, **{name: value.format(**filled) for name, value in peer.environment}}
    command = [part.format(**filled) for part in peer.command]
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            _await(int(filled["port"]), peer.name)
            yield f"http://127.0.0.1:{filled['port']}", [process.pid]
        finally:
            process.terminate()


def _await(port: int, name: str) -> None:
    deadline = time.monotonic() + START_S
    while True:
        try:
            socket.create_connection(("127.0.0.1", port), 1).close()
        except OSError:
            if time.monotonic() > deadline:
                sys.exit(f"{name} did not start within {START_S:g} s.")
            time.sleep(0.1)
        else:
            return
