"""What happens to the names of routers behind a real haproxy: `python -m tests.support.balancer_stories STORY NAME...`.

It needs a network and mounts of its own, and haproxy.cfg in the working folder. One stand-in plays all routers, and
answers with the address at which it was called.
"""

import re
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.support.waiting import eventually

SETTINGS = Path("haproxy.cfg")
ROUTER_PORTS = (8000, 8001, 8002, 9090, 9102, 7700, 7701, 7702)
BALANCER = ("127.0.0.1", 443)
SERVFAIL, NXDOMAIN = 2, 3
DOMAIN = "example.com"


class Router(BaseHTTPRequestHandler):
    def do_GET(self):
        with suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + self.connection.getsockname()[0].encode())


class NameServer:
    """Answers from `records`, which has lists of addresses by name, or fails while that is None."""

    def __init__(self):
        self.records, self.queries = None, 0
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind(("127.0.0.11", 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def await_queries(self, count):
        goal = self.queries + count
        eventually(lambda: self.queries >= goal, "haproxy keeps asking", timeout=60)

    def _serve(self):
        while True:
            query, peer = self._socket.recvfrom(4096)
            end = query.index(0, 12) + 5
            name = re.sub(rb"[\0-\x1f]", b".", query[13 : end - 5]).decode()
            code = SERVFAIL if self.records is None else 0 if name in self.records else NXDOMAIN
            found = self.records[name] if not code and query[end - 4 : end - 2] == b"\0\1" else []
            head = query[:2] + bytes([0x81, 0x80 | code, 0, 1, 0, len(found), 0, 0, 0, 0])
            answers = (b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton(each) for each in found)
            self._socket.sendto(head + query[12:end] + b"".join(answers), peer)
            self.queries += 1


def serving():
    """Return the addresses that answer 60 connections, with "" for a connection that gets no answer."""
    found = set()
    for _ in range(60):
        reply = b""
        with suppress(OSError), socket.create_connection(BALANCER, 5) as client:
            client.sendall(b"GET / HTTP/1.0\r\n\r\n")
            reply = client.makefile("rb").read()
        found.add(reply.partition(b"\r\n\r\n")[2].decode())
    return found


def served_by(records):
    expected = {address for addresses in records.values() for address in addresses}
    eventually(lambda: serving() == expected, f"exactly {expected} serve", timeout=40, step=0.2)


@contextmanager
def haproxy(*, weeks_pass=False):
    if weeks_pass:
        SETTINGS.write_text(SETTINGS.read_text().replace("24d", "1ms"))
    with subprocess.Popen(["haproxy", "-db", "-n", "200", "-f", SETTINGS]) as process:
        try:
            yield
        finally:
            process.kill()


def records_of(names, network=1):
    return {name: [f"127.0.{network}.{number}"] for number, name in enumerate(names, 1)}


def write_hosts(records):
    Path("hosts").write_text("".join(f"{address} {name}\n" for name, (address,) in records.items()))


def dns(server, names):
    """DNS comes late, and later fails for a while."""
    with haproxy():
        server.await_queries(10 * len(names))
        server.records = records = records_of(names)
        served_by(records)
        server.records = None
        server.await_queries(10 * len(names))
        served_by(records)


def replaced(server, names):
    """The names get new addresses while the old ones still answer, and one has had none at the start."""
    server.records = records_of(names[1:] or names)
    with haproxy():
        served_by(server.records)
        server.records = records_of(names, network=2)
        served_by(server.records)


def hosts(server, names):
    """Only /etc/hosts knows the names, and later DNS learns the first."""
    write_hosts(records := records_of(names))
    server.records = {}
    with haproxy(weeks_pass=True):
        server.await_queries(10 * len(names))
        served_by(records)
        server.records = records_of(names[:1], network=2)
        served_by(records | server.records)


def search(server, names):
    """Only a search domain completes the names, and DNS comes late. The unit's command waits for it."""
    command = Path("wait-for-names.conf").read_text().partition("ExecStartPre=")[2].replace("\\\n", " ")
    with subprocess.Popen(f"CONFIG={SETTINGS} {command.replace('$$', '$')}", shell=True) as waiting:
        server.await_queries(10 * len(names))
        assert waiting.poll() is None
        server.records = records_of([f"{name}.{DOMAIN}" for name in names[1:]])
    with haproxy(weeks_pass=True):
        server.await_queries(10 * len(names))
        served_by(server.records)


def main(story, *names):
    Path("resolv.conf").write_text(f"nameserver 127.0.0.11\nsearch {DOMAIN}\noptions timeout:1 attempts:1\n")
    write_hosts({})
    for file in ("resolv.conf", "hosts"):
        subprocess.run(["mount", "--bind", file, f"/etc/{file}"], check=True)
    settings = re.sub(r" +(user|group) haproxy\n", "", SETTINGS.read_text())
    SETTINGS.write_text(re.sub(r"bind :\d+", f"bind :{BALANCER[1]}", settings))
    for port in ROUTER_PORTS:
        threading.Thread(target=ThreadingHTTPServer(("0.0.0.0", port), Router).serve_forever, daemon=True).start()
    {each.__name__: each for each in (dns, replaced, hosts, search)}[story](NameServer(), names)


if __name__ == "__main__":
    main(*sys.argv[1:])
