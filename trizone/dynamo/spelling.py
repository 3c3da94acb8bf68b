"""Suggests the name that a misspelt one stands for."""

import difflib
from collections.abc import Iterable


def closest(name: str, known: Iterable[str], similarity: float = 0.6) -> str | None:
    """The known name that `name` is most likely a misspelling of, with at least this `similarity` from 0 to 1."""
    return next(iter(difflib.get_close_matches(name.lower(), sorted(known), n=1, cutoff=similarity)), None)


def suggestion(name: str | None) -> str:
    """A question to append to an error message; empty without a name."""
    return f" Did you mean {name}?" if name else ""
