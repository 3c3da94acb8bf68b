"""Host names and IP addresses in the simulation: addresses are reused, answers go stale, and look-ups fail.

Until a test moves it, a machine's IP address is spelled like its name.
"""

import asyncio

from trizone.cluster.net.transport import TransportError

REDIAL_SECONDS = 1.0
"""The least time between two look-ups of one name, as in the real transport."""


class Names:
    """The name server, and which machine has which IP address."""

    def __init__(self):
        self.is_down = False
        self.stale = {}
        """Answers that a cache repeats, by name. None says that the name does not exist."""
        self._addresses = {}  # by machine
        self._machines = {}  # by IP address

    def address_of(self, machine):
        return self._addresses.get(machine, machine)

    def machine_at(self, address):
        return self._machines.get(address, address)

    def move(self, addresses):
        """Give stopped machines these IP addresses. Their former ones stay in `stale`."""
        for machine in addresses:
            self.stale.setdefault(machine, self.address_of(machine))
            self._machines[self.address_of(machine)] = "nobody"
        self._addresses |= addresses
        self._machines |= {address: machine for machine, address in addresses.items()}

    def look_up(self, name):
        return None if self.is_down else self.stale.get(name, self.address_of(name))


class Resolver:
    """One process's view. Like a gRPC channel, it keeps dialling a name's last address until told otherwise."""

    def __init__(self, names):
        self._names = names
        self._known = {}
        self._redial_at = {}

    def resolve(self, address):
        """Return the MACHINE:PORT that a call of NAME:PORT reaches."""
        name, _, port = address.rpartition(":")
        self._known[name] = self._known.get(name) or self._names.look_up(name)
        if self._known[name] is None:
            raise TransportError(f"{name} cannot be resolved")
        return f"{self._names.machine_at(self._known[name])}:{port}"

    def redial(self, address):
        name, now = address.rpartition(":")[0], asyncio.get_running_loop().time()
        if now >= self._redial_at.get(name, 0.0):
            self._redial_at[name] = now + REDIAL_SECONDS
            self._known[name] = self._names.look_up(name) or self._known.get(name)
