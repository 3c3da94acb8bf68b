"""The cases, in the order in which they run. A case's function prepares its input, and then measures once."""

from bench.width.cases import (
    commands,
    dax,
    features,
    items,
    limits,
    queries,
    regions,
    security,
    statements,
    tables,
    transactions,
    updates,
)

_MODULES = (
    items,
    updates,
    queries,
    statements,
    transactions,
    features,
    limits,
    commands,
    tables,
    security,
    dax,
    regions,
)
CASES = [case for module in _MODULES for case in module.CASES]
PLAIN = {case.name: case for case in CASES if case.name in ("put", "get")}
"""The cases that the others are compared with."""
