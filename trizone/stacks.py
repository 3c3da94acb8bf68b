"""What `Cluster.deploy` returns. See docs/using/templates.md."""

from __future__ import annotations

from dataclasses import dataclass

__all__ = ["DeployedStack"]


@dataclass(frozen=True)
class DeployedStack:
    """`tables` has the names of its tables, and `skipped` the types of the other resources, both by logical id."""

    name: str
    tables: dict[str, str]
    outputs: dict[str, str]
    skipped: dict[str, str]
    warnings: list[str]
    changed: bool
