"""An etcd of three members. Like Trizone, it syncs a write on two of three copies before it answers.

A deployed one has TLS for its clients and mutual TLS between its members. Its client has the token of a user who is no
admin, so that each request is checked against a role.
"""

import base64
import json
import random
import secrets
import shlex
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple
from urllib.request import urlopen

from bench.harness import requests
from bench.harness.peer_servers import FOLDER, START_S
from trizone.cluster.security.access import STORAGE_NODE
from trizone.toolkit.local import certificates

MODULE, VERSION = "go.etcd.io/etcd/server/v3", "3.7.4"
MEMBERS = 3
QUOTA_BYTES = 8 << 30
"""It keeps every revision, and by default refuses writes beyond 2 GB."""
KEY_PREFIX = b"item-"
_BUILT = FOLDER / f"etcd-{VERSION}"
_GATEWAY_FLAG = "--listen-client-http-urls"
"""On a port that it shares with the gateway, gRPC with TLS goes through Go's slower HTTP server."""


class Etcd(NamedTuple):
    """A running cluster. Clients use the addresses of its leader, which saves etcd a hop."""

    version: str
    grpc: str
    gateway: str
    pids: list[int]
    authority: Path | None = None
    token: str = ""

    def tls(self, protocol: str) -> ssl.SSLContext | None:
        """Return a client's context that offers this version of HTTP, or None if the cluster has no TLS."""
        return _client_tls(self.authority, protocol)


class EtcdWorkload(NamedTuple):
    """The same requests for the HTTP gateway, and as messages of a gRPC method."""

    http: list[bytes]
    method: str
    messages: list[bytes]


def installed_program() -> str | None:
    """Return the etcd that `program` has built, if it has."""
    return shutil.which(str(_BUILT))


def program() -> str:
    """Return etcd, which the first call builds from its Go module."""
    if found := installed_program():
        return found
    if not shutil.which("go"):
        sys.exit("Install Go, which builds etcd, or leave etcd out of --parts.")
    # The module has replace directives, so `go install` refuses it. It builds as another module's dependency.
    steps = (["mod", "init", "bench"], ["get", f"{MODULE}@v{VERSION}"], ["build", "-o", str(_BUILT.resolve()), MODULE])
    print(f"building etcd {VERSION}", flush=True)
    with tempfile.TemporaryDirectory(prefix="trizone-etcd-") as folder:
        for step in steps:
            subprocess.run(["go", *step], cwd=folder, check=True)
    return str(_BUILT)


@contextmanager
def started_etcd(executable: str, data: Path, *, is_deployed: bool = False) -> Iterator[Etcd]:
    """Run the members on free loopback ports, with their data in this folder."""
    urls = _free_urls(3 * MEMBERS, "https" if is_deployed else "http")
    clients, peers, gateways = urls[0::3], urls[1::3], urls[2::3]
    if _GATEWAY_FLAG not in subprocess.getoutput(shlex.join([executable, "--help"])):
        gateways = clients  # as in Debian's etcd 3.4, which the tests use
    members = ",".join(f"m{number}={peer}" for number, peer in enumerate(peers))
    shared = [f"--initial-cluster={members}", f"--quota-backend-bytes={QUOTA_BYTES}"]
    shared += _prepare_tls(data) if is_deployed else []
    with ExitStack() as stack:
        pids = []
        for number, (client, peer, gateway) in enumerate(zip(clients, peers, gateways, strict=True)):
            command = [executable, f"--name=m{number}", f"--data-dir={data}/m{number}", *shared]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
            command += [f"{_GATEWAY_FLAG}={gateway}"] if gateway != client else []
            process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
            pids.append(process.pid)
        authority = data / "ca.pem" if is_deployed else None
        tls = _client_tls(authority, "http/1.1")
        version, leader = _version_and_leader(gateways, tls)
        token = _enable_authentication(gateways[leader], tls) if is_deployed else ""
        yield Etcd(version, clients[leader], gateways[leader], pids, authority, token)


def _free_urls(count: int, scheme: str) -> list[str]:
    with ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"{scheme}://127.0.0.1:{probe.getsockname()[1]}" for probe in probes]


def _prepare_tls(folder: Path) -> list[str]:
    """Write certificates like those of Trizone's nodes, and return the flags that make a member use them."""
    now = certificates.now()
    authority = certificates.new_authority("etcd", now)
    member = certificates.new_certificate(authority, "etcd", STORAGE_NODE, "member", ["127.0.0.1"], now)
    certificates.write_pair(folder, "ca", authority)
    certificates.write_pair(folder, "member", member)
    flags = ["--peer-client-cert-auth", f"--peer-trusted-ca-file={folder}/ca.pem"]
    for prefix in ("--", "--peer-"):
        flags += [f"{prefix}cert-file={folder}/member.pem", f"{prefix}key-file={folder}/member-key.pem"]
    return flags


def _client_tls(authority: Path | None, protocol: str) -> ssl.SSLContext | None:
    if authority is None:
        return None
    tls = ssl.create_default_context(cafile=authority)
    tls.set_alpn_protocols([protocol])
    return tls


def _call(gateway: str, tls: ssl.SSLContext | None, path: str, body: dict[str, Any], timeout_s: float = START_S) -> Any:
    with urlopen(f"{gateway}/v3/{path}", json.dumps(body).encode(), timeout=timeout_s, context=tls) as answer:
        return json.load(answer)


def _version_and_leader(gateways: list[str], tls: ssl.SSLContext | None) -> tuple[str, int]:
    deadline = time.monotonic() + START_S
    while time.monotonic() < deadline:
        for number, gateway in enumerate(gateways):
            with suppress(OSError):
                status = _call(gateway, tls, "maintenance/status", {}, timeout_s=1)
                if status.get("leader") == status["header"]["member_id"]:
                    return status["version"], number
        time.sleep(0.1)
    sys.exit(f"etcd did not elect a leader within {START_S:g} s.")


def _enable_authentication(gateway: str, tls: ssl.SSLContext | None) -> str:
    """Return the token of a new user who may read and write the items. etcd also requires a user named root.

    The token expires after five minutes without use.
    """
    password = secrets.token_hex(16)
    for name in ("root", "bench"):
        _call(gateway, tls, "auth/user/add", {"name": name, "password": password})
        _call(gateway, tls, "auth/role/add", {"name": name})
        _call(gateway, tls, "auth/user/grant", {"user": name, "role": name})
    permission = {"permType": "READWRITE", **_in_base64({"key": KEY_PREFIX, "range_end": KEY_PREFIX + b"\xff"})}
    _call(gateway, tls, "auth/role/grant", {"name": "bench", "perm": permission})
    _call(gateway, tls, "auth/enable", {})
    return str(_call(gateway, tls, "auth/authenticate", {"name": "bench", "password": password})["token"])


def etcd_workloads(token: str) -> dict[str, EtcdWorkload]:
    """Return a put and a linearizable get of each key, with the number and size of Trizone's items."""
    dice = random.Random(1)
    keys = [KEY_PREFIX + b"%06d" % number for number in dice.sample(range(requests.ITEMS), requests.ITEMS)]
    puts = [{"key": key, "value": dice.randbytes(requests.ITEM_BYTES - len(key))} for key in keys]
    gets = [{"key": key} for key in keys]
    return {"put 1 KB": _workload("Put", puts, token), "get strong": _workload("Range", gets, token)}


def _workload(method: str, bodies: list[dict[str, bytes]], token: str) -> EtcdWorkload:
    http = [_gateway_request(f"/v3/kv/{method.lower()}", body, token) for body in bodies]
    return EtcdWorkload(http, f"/etcdserverpb.KV/{method}", [_message(body) for body in bodies])


def _gateway_request(path: str, fields: dict[str, bytes], token: str) -> bytes:
    body = json.dumps(_in_base64(fields))
    head = f"POST {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n"
    head += f"Authorization: {token}\r\n" if token else ""
    return f"{head}\r\n{body}".encode()


def _in_base64(fields: dict[str, bytes]) -> dict[str, str]:
    return {name: base64.b64encode(value).decode() for name, value in fields.items()}


def _message(fields: dict[str, bytes]) -> bytes:
    """Encode fields of under 16 KB as a protocol buffer. In etcd's requests the key is field 1, and the value 2."""
    message = b""
    for number, value in enumerate(fields.values(), 1):
        high, low = divmod(len(value), 128)
        length = bytes([low | 128, high] if high else [low])
        message += bytes([number << 3 | 2]) + length + value
    return message
