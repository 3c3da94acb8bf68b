"""Shows where one put over one connection waits: python -m bench.put_trace

It starts a cluster whose processes record the time at each step, sends puts, and prints the one of median latency.
"""

import json
import os
import pkgutil
import socket
import tempfile
import time
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bench.harness.calls import prepare
from bench.harness.requests import WORKLOADS, Requests
from bench.harness.server import started_cluster

PUTS = 1_000
STEPS = {
    "api.http.connection:HttpConnection.data_received": "parse",
    "router.gateway:Gateway.handle": "check and route",
    "cluster.requests.lane:Lane._messages": "build the request",
    "storagenode.serving.dispatch:Dispatcher.dispatch": "decide and propose",
    "storagenode.replicas.peers:Peers._take_appends": "accept the entry",
    "storagenode.log.node_log:NodeLog.write": "write and sync the log",
    "storagenode.replicas.peers:InboundBatch.reply": "acknowledge",
    "storagenode.replicas.links:PeerLink._take_answer": "count an acknowledgement",
    "storagenode.connections.router_connection:Responder.write": "reply",
    "cluster.requests.executor:Executor._replied": "respond",
}


def instrument(path: str) -> None:
    """Make this process append its steps to the file."""
    file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    for method, step in STEPS.items():
        owner, _, name = method.rpartition(".")
        _time_method(pkgutil.resolve_name(f"trizone.{owner}"), name, f"{os.getpid()} {step}".encode(), file)


def _time_method(owner: type, name: str, label: bytes, file: int) -> None:
    method = getattr(owner, name)

    def timed(*arguments: Any) -> Any:
        began = time.monotonic_ns()
        result = method(*arguments)
        os.write(file, b"%d %d %b\n" % (began, time.monotonic_ns(), label))
        return result

    setattr(owner, name, timed)


def _median_put(endpoint: str) -> tuple[int, int]:
    """Its duration and start in nanoseconds."""
    prepare(endpoint, "traced")
    puts, address, timings = Requests(endpoint, "traced").workload("put", WORKLOADS["put 1 KB"]), urlsplit(endpoint), []
    with socket.create_connection((address.hostname, address.port), timeout=30) as connection:
        for _ in range(PUTS):
            began = time.monotonic_ns()
            connection.sendall(next(puts))
            if not (response := connection.recv(4096)).startswith(b"HTTP/1.1 200"):
                raise SystemExit(f"A put failed: {response!r}")
            timings.append((time.monotonic_ns() - began, began))
    return sorted(timings)[PUTS // 2]


def main() -> None:
    """Trace and print."""
    with tempfile.TemporaryDirectory(prefix="trizone-trace-") as folder:
        steps = Path(folder, "steps")
        hook = f"import bench.put_trace\nbench.put_trace.instrument({str(steps)!r})"
        Path(folder, "sitecustomize.py").write_text(hook)
        os.environ["PYTHONPATH"] = os.pathsep.join((folder, str(Path(__file__).resolve().parents[1])))
        with started_cluster([]) as (endpoint, _, data):
            names = {
                str(each["pid"]): each["name"] for each in json.loads((data / "run.json").read_text())["processes"]
            }
            took, sent = _median_put(endpoint.rstrip("/"))
        rows = [line.split(" ", 3) for line in steps.read_text().splitlines()]
    print("  from      to  (µs after the client sent it)")
    for began, ended, pid, step in sorted(rows, key=lambda row: int(row[0])):
        if sent <= int(began) <= sent + took:
            print(f"{(int(began) - sent) // 1000:6}  {(int(ended) - sent) // 1000:6}  {names[pid]:14} {step}")
    print(f"{took // 1000:14}  the client has the response")


if __name__ == "__main__":
    main()
