"""The randomness interface. Services get random numbers only through it."""

import secrets
from typing import Protocol


class RandomSource(Protocol):
    """Where ids and jitter come from; a test or the simulator seeds it."""

    def below(self, bound: int) -> int:
        """A whole number from 0 to `bound` - 1."""
        ...

    def bytes(self, count: int) -> bytes:
        """`count` random bytes."""
        ...


class SystemRandom:
    """The operating system's randomness, suitable for unguessable ids."""

    def below(self, bound: int) -> int:
        """A whole number from 0 to `bound` - 1."""
        return secrets.randbelow(bound)

    def bytes(self, count: int) -> bytes:
        """`count` random bytes."""
        return secrets.token_bytes(count)
