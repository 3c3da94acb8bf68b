"""Ids. Auto-admin assigns catalog ids sequentially and never reuses them; processes generate random ones. Pure."""

from trizone.cluster.runtime.random_source import RandomSource

ZONE_LETTERS = "abc"
RANDOM_ID_MAX = (1 << 63) - 1
"""Random ids stay below 2**63, so that they fit a signed 64-bit field everywhere."""


def random_id(random: RandomSource) -> int:
    """A random id from 1 to `RANDOM_ID_MAX`; 0 always means "none"."""
    return random.below(RANDOM_ID_MAX) + 1


def cluster_id(random: RandomSource) -> str:
    """A new cluster's id: 32 hexadecimal digits."""
    return random.bytes(16).hex()


def zones_of(region: str) -> list[str]:
    """The region's zones: us-east-1a, us-east-1b, us-east-1c."""
    return [region + letter for letter in ZONE_LETTERS]
