"""An etcd of three members. Like Trizone, it syncs a write on two of three copies before it answers.

A deployed one has TLS for its clients and mutual TLS between its members. Its client has the token of a user who is no
admin, so that each request is checked against a role.
"""

import base64
import json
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
from urllib.request import Request, urlopen

from bench.harness.peer_servers import FOLDER, START_S
from trizone.cluster.security.access import STORAGE_NODE
from trizone.toolkit.local import certificates

MODULE, VERSION = "go.etcd.io/etcd/server/v3", "3.7.4"
MEMBERS = 3
QUOTA_BYTES = 8 << 30
"""It keeps every revision, and by default refuses writes beyond 2 GB."""
KEY_PREFIX = b"item-"
USER = "bench"
_BUILT = FOLDER / f"etcd-{VERSION}"
_GATEWAY_FLAG = "--listen-client-http-urls"
"""On a port that it shares with the gateway, gRPC with TLS goes through Go's slower HTTP server."""


class Etcd(NamedTuple):
    """A running cluster, with each member's addresses. Only a deployed one has an `authority` and a `password`."""

    version: str
    grpc_urls: list[str]
    gateways: list[str]
    pids: list[int]
    authority: Path | None
    password: str

    def leader(self) -> str:
        """Return the leader's address for gRPC. A client that uses it saves etcd a hop."""
        token = self.new_token("root") if self.password else ""
        _, number = _version_and_leader(self.gateways, _client_tls(self.authority), token)
        return self.grpc_urls[number]

    def new_token(self, user: str = USER) -> str:
        """Return a user's token, which expires after five minutes without use."""
        login = {"name": user, "password": self.password}
        return str(_call(self.gateways[0], _client_tls(self.authority), "auth/authenticate", login)["token"])


def installed_program() -> str | None:
    """Return the etcd that `program` has built, if it has."""
    return shutil.which(str(_BUILT))


def program() -> str:
    """Return etcd, which the first call builds from its Go module."""
    if found := installed_program():
        return found
    if not shutil.which("go"):
        sys.exit("Install Go, which builds etcd.")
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
        tls = _client_tls(authority)
        version, leader = _version_and_leader(gateways, tls)
        password = _enable_authentication(gateways[leader], tls) if is_deployed else ""
        yield Etcd(version, clients, gateways, pids, authority, password)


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


def _client_tls(authority: Path | None) -> ssl.SSLContext | None:
    return ssl.create_default_context(cafile=authority) if authority else None


def _call(
    gateway: str,
    tls: ssl.SSLContext | None,
    path: str,
    body: dict[str, Any],
    timeout_s: float = START_S,
    token: str = "",
) -> Any:
    request = Request(f"{gateway}/v3/{path}", json.dumps(body).encode(), {"Authorization": token} if token else {})
    with urlopen(request, timeout=timeout_s, context=tls) as answer:
        return json.load(answer)


def _version_and_leader(gateways: list[str], tls: ssl.SSLContext | None, token: str = "") -> tuple[str, int]:
    deadline = time.monotonic() + START_S
    while time.monotonic() < deadline:
        for number, gateway in enumerate(gateways):
            with suppress(OSError):
                status = _call(gateway, tls, "maintenance/status", {}, timeout_s=1, token=token)
                if status.get("leader") == status["header"]["member_id"]:
                    return status["version"], number
        time.sleep(0.1)
    sys.exit(f"etcd did not elect a leader within {START_S:g} s.")


def _enable_authentication(gateway: str, tls: ssl.SSLContext | None) -> str:
    """Return the password of a new user who may read and write the items. etcd also requires a user named root."""
    password = secrets.token_hex(16)
    for name in ("root", USER):
        _call(gateway, tls, "auth/user/add", {"name": name, "password": password})
        _call(gateway, tls, "auth/role/add", {"name": name})
        _call(gateway, tls, "auth/user/grant", {"user": name, "role": name})
    permission = {"permType": "READWRITE", **_in_base64({"key": KEY_PREFIX, "range_end": KEY_PREFIX + b"\xff"})}
    _call(gateway, tls, "auth/role/grant", {"name": USER, "perm": permission})
    _call(gateway, tls, "auth/enable", {})
    return password


def _in_base64(fields: dict[str, bytes]) -> dict[str, str]:
    return {name: base64.b64encode(value).decode() for name, value in fields.items()}
