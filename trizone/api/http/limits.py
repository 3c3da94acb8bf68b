"""A router's connection and rate limits, per client address and in total. 0 means unlimited.

All addresses of an IPv6 /64 count as one, since a single client gets a whole /64.
"""

import ipaddress

ADDRESSES_MAX = 100_000
"""The maximum number of token buckets. Beyond it all are reset to full, which favours the clients."""


class Limits:
    """Limits connections, and request rates by token buckets with a one-second burst. `now` is in seconds."""

    def __init__(self, *, connections: int = 0, connections_per_address: int = 0, requests_per_second: int = 0) -> None:
        self._connections = connections
        self._per_address = connections_per_address
        self._rate = requests_per_second
        self.by_rate = requests_per_second > 0
        self._open: dict[str, int] = {}  # open connections by address
        self._all = 0  # open connections in total
        self._buckets: dict[str, tuple[float, float]] = {}  # (tokens, time of the last update)
        self.refused = {"connection": 0, "request": 0}

    def opened(self, address: str) -> bool:
        """Count a new connection and return True, or return False if it would exceed a limit."""
        count = self._open.get(address, 0)
        if 0 < self._connections <= self._all or 0 < self._per_address <= count:
            self.refused["connection"] += 1
            return False
        self._open[address] = count + 1
        self._all += 1
        return True

    def closed(self, address: str) -> None:
        """Stop counting a connection that `opened` has accepted."""
        self._all -= 1
        count = self._open[address] - 1
        if count:
            self._open[address] = count
        else:
            del self._open[address]

    def take(self, address: str, now: float) -> bool:
        """Take a token for one request, and return whether there was one. Call it only if a rate limit is set."""
        left, since = self._buckets.get(address, (float(self._rate), now))
        left = min(float(self._rate), left + (now - since) * self._rate)
        if left < 1:
            self.refused["request"] += 1
            return False
        if len(self._buckets) >= ADDRESSES_MAX:
            self._buckets.clear()
        self._buckets[address] = (left - 1, now)
        return True


def client_of(peer: object) -> tuple[str, str]:
    """Return the client's address for policies and its key for limits, given a socket's peer name.

    Both are "" if the peer has no IP address.
    """
    if not isinstance(peer, tuple) or not peer or not isinstance(peer[0], str):
        return "", ""
    text = peer[0].partition("%")[0]
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return "", ""
    if isinstance(address, ipaddress.IPv4Address):
        return text, text
    if address.ipv4_mapped is not None:
        return str(address.ipv4_mapped), str(address.ipv4_mapped)
    return text, str(ipaddress.ip_network((address, 64), strict=False))
