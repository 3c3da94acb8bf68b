"""The loads that the generator can send, and their names. Pure."""

import argparse
import re
from typing import NamedTuple

MIXES = {"get": (1, 0), "put": (0, 1), "mix": (3, 1)}
"""The gets and puts of a closed loop, in proportion."""
OPEN_CONNECTIONS = 128
CLIENTS_MAX = 512


class Load(NamedTuple):
    """An open loop of so many gets and puts a second, or with `clients` a closed loop in that proportion."""

    gets: float
    puts: float
    clients: int = 0

    def __str__(self) -> str:
        if not self.clients:
            return f"{self.gets:g}+{self.puts:g}"
        (mix,) = (name for name, shares in MIXES.items() if shares == (self.gets, self.puts))
        return f"{mix}@{self.clients}"

    def flags(self) -> list[str]:
        """Return the generator's flags."""
        loop = [f"-closed={bool(self.clients)}", f"-connections={self.clients or OPEN_CONNECTIONS}"]
        return [f"-gets={self.gets}", f"-puts={self.puts}", *loop]


PARTITION_RATES = Load(3_000, 1_000)
"""What DynamoDB promises for a partition, with items of 1 KB."""
RATES = (Load(300, 100), Load(1_500, 500), PARTITION_RATES)


def parse_load(name: str) -> Load:
    """Parse an option such as 3000+1000 or get@64."""
    if (rates := re.fullmatch(r"(\d{1,6})\+(\d{1,6})", name)) and any(map(int, rates.groups())):
        return Load(int(rates[1]), int(rates[2]))
    if (loop := re.fullmatch(r"(\w+)@(\d+)", name)) and loop[1] in MIXES and 0 < int(loop[2]) <= CLIENTS_MAX:
        return Load(*MIXES[loop[1]], clients=int(loop[2]))
    raise argparse.ArgumentTypeError(
        f"{name!r} is neither GETS+PUTS below a million, nor get@N, put@N or mix@N with 1 to {CLIENTS_MAX} clients"
    )
