"""Chooses free ports for the processes of a local cluster, and holds the one that its routers share."""

import contextlib
import errno
import random
import socket
from collections.abc import Iterator

from trizone.cluster.system.sockets import hold_port, probe_port, reserve_port
from trizone.errors import CommandError

HOST = "127.0.0.1"
ALL_ADDRESSES = "0.0.0.0"
CHOICES = range(20_000, 32_000)
"""Below Linux's ephemeral range, so that no outgoing connection takes a port between two starts."""
_reserved: set[int] = set()


def resolve(host: str) -> str:
    """Return the IPv4 address that --host means. Raises CommandError."""
    if host and ":" not in host:
        with contextlib.suppress(OSError, UnicodeError):
            return socket.gethostbyname(host)
    raise CommandError(f"--host takes an IPv4 address or a name that has one, not {host!r}.")


def is_free(port: int) -> bool:
    """Return whether `port` is unbound on the loopback address."""
    try:
        probe_port(HOST, port)
    except OSError:
        return False
    return True


def choose(
    wanted: dict[str, tuple[str, ...]], known: dict[str, dict[str, int]], *, shared: bool = False
) -> dict[str, dict[str, int]]:
    """Reserve and return a port for every purpose (such as "metrics") of every process in `wanted`.

    `known` has the ports of the last start, by process and purpose. Each is used again if it is free.
    The known ports of other processes are kept. `shared`: the launchers of sibling regions reserve the same known
    ports, so their reservations do not block them.
    """
    chosen = {name: dict(purposes) for name, purposes in known.items()}
    taken = {port for purposes in known.values() for port in purposes.values()}
    candidates = iter(random.sample(CHOICES, len(CHOICES)))
    for name, purposes in wanted.items():
        ports = chosen.setdefault(name, {})
        for purpose in purposes:
            saved = ports.get(purpose)
            if saved is None or not (_reserve(saved) or (shared and is_free(saved))):
                ports[purpose] = next(
                    port for port in candidates if port not in taken and port not in _reserved and _reserve(port)
                )
    return chosen


def _reserve(port: int) -> bool:
    """Keep other clusters from choosing `port` until this process ends; False if it is bound or another has it.

    A chosen port is unbound while its service starts or restarts.
    """
    if not is_free(port):
        return False
    if port not in _reserved and not reserve_port(port):
        return False
    _reserved.add(port)
    return True


@contextlib.contextmanager
def hold(port: int, host: str = HOST) -> Iterator[socket.socket]:
    """Yield a socket that keeps `port` (0: any free one) for processes of this user that set SO_REUSEPORT.

    It never listens, and only reserves the port while a router restarts. Raises CommandError if the port is
    unavailable.
    """
    if port > 65_535:
        raise CommandError(f"There is no port {port}; name a lower one with --port.")
    address = resolve(host)
    with contextlib.ExitStack() as stack:
        try:
            probe_port(address, port)  # binding alone misses some conflicts with a socket on all addresses
            holder = stack.enter_context(hold_port(address, port, shared=True))
        except OSError as error:
            raise CommandError(_explain(error, host, port)) from None
        yield holder


def _explain(error: OSError, host: str, port: int) -> str:
    match error.errno:
        case errno.EADDRINUSE:
            return f"Port {port} of {host} is taken; name another with --port."
        case errno.EACCES | errno.EPERM:
            return f"Port {port} needs more permission (root or CAP_NET_BIND_SERVICE); name one above 1023 with --port."
        case errno.EADDRNOTAVAIL:
            return f"{host} is not an address of this machine; name another with --host."
    return f"Port {port} of {host} cannot be used: {error.strerror}."
