"""An etcd of three members. Like Trizone, it syncs a write on two of three copies before it answers."""

from __future__ import annotations

import base64
import json
import random
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.request import urlopen

from bench.harness import requests
from bench.harness.peer_servers import FOLDER, START_S

PACKAGE = "etcd=3.4.16"
MEMBERS = 3
QUOTA_BYTES = 8 << 30
"""It keeps every revision, and by default refuses writes beyond 2 GB."""


class Etcd(NamedTuple):
    """A running cluster. Clients use its leader, which saves etcd a hop."""

    version: str
    leader: str
    pids: list[int]


class EtcdWorkload(NamedTuple):
    """The same requests for the HTTP gateway, and as messages of a gRPC method."""

    http: list[bytes]
    method: str
    messages: list[bytes]


def installed_program() -> str | None:
    """Return the etcd on the PATH, or else the one that `program` has installed."""
    return shutil.which("etcd") or shutil.which("etcd", path=FOLDER / "etcd/bin")


def program() -> str:
    """Return the etcd on the PATH, or else one that micromamba installs from conda-forge."""
    own = FOLDER / "etcd"
    if found := installed_program():
        return found
    if not shutil.which("micromamba"):
        sys.exit("Install etcd (Debian's package is etcd-server) or micromamba, or leave etcd out of --parts.")
    subprocess.run(["micromamba", "create", "-yq", "-p", own.resolve(), "-c", "conda-forge", PACKAGE], check=True)
    return str(own / "bin/etcd")


@contextmanager
def started_etcd(executable: str, data: Path) -> Iterator[Etcd]:
    """Run the members on free loopback ports, with their data in this folder."""
    urls = _free_urls(2 * MEMBERS)
    clients, peers = urls[:MEMBERS], urls[MEMBERS:]
    members = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))
    with ExitStack() as stack:
        pids = []
        for number, (client, peer) in enumerate(zip(clients, peers, strict=True)):
            command = [executable, f"--name=m{number}", f"--data-dir={data}/m{number}", f"--initial-cluster={members}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
            command += [f"--quota-backend-bytes={QUOTA_BYTES}"]
            process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            pids.append(process.pid)
        yield Etcd(*_version_and_leader(clients), pids)


def _free_urls(count: int) -> list[str]:
    with ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"http://127.0.0.1:{probe.getsockname()[1]}" for probe in probes]


def _version_and_leader(clients: list[str]) -> tuple[str, str]:
    deadline = time.monotonic() + START_S
    while time.monotonic() < deadline:
        for client in clients:
            with suppress(OSError), urlopen(f"{client}/v3/maintenance/status", b"{}", timeout=1) as answer:
                status = json.load(answer)
                if status.get("leader") == status["header"]["member_id"]:
                    return status["version"], client
        time.sleep(0.1)
    sys.exit(f"etcd did not elect a leader within {START_S:g} s.")


def etcd_workloads() -> dict[str, EtcdWorkload]:
    """Return a put and a linearizable get of each key, with the number and size of Trizone's items."""
    dice = random.Random(1)
    keys = [b"item-%06d" % number for number in dice.sample(range(requests.ITEMS), requests.ITEMS)]
    puts = [{"key": key, "value": dice.randbytes(requests.ITEM_BYTES - len(key))} for key in keys]
    return {"put 1 KB": _workload("Put", puts), "get strong": _workload("Range", [{"key": key} for key in keys])}


def _workload(method: str, bodies: list[dict[str, bytes]]) -> EtcdWorkload:
    http = [_gateway_request(f"/v3/kv/{method.lower()}", body) for body in bodies]
    return EtcdWorkload(http, f"/etcdserverpb.KV/{method}", [_message(body) for body in bodies])


def _gateway_request(path: str, fields: dict[str, bytes]) -> bytes:
    body = json.dumps({name: base64.b64encode(value).decode() for name, value in fields.items()})
    return f"POST {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def _message(fields: dict[str, bytes]) -> bytes:
    """Encode fields of under 16 KB as a protocol buffer. In etcd's requests the key is field 1, and the value 2."""
    message = b""
    for number, value in enumerate(fields.values(), 1):
        high, low = divmod(len(value), 128)
        length = bytes([low | 128, high] if high else [low])
        message += bytes([number << 3 | 2]) + length + value
    return message
