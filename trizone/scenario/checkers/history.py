"""Records clients' operations on items, with their times and results, as the input of the consistency checkers."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final, Literal

FOREVER: Final = float("inf")

type Kind = Literal["get", "put", "replace", "add", "delete"]
"""`replace` is a put under the condition that the item is the one named by `expected`."""

type Value = str | int | None
"""An item's value for the checkers: a unique token, a counter's number, or None if the item does not exist."""


class Unknown:
    """The type of `UNKNOWN`, which marks a value that no reply revealed, as for a put without ReturnValues."""

    def __repr__(self) -> str:
        return "?"


UNKNOWN: Final = Unknown()


@dataclass(slots=True, eq=False)
class ItemOperation:
    """One operation on one item, sent at the time `invoked` and answered at `returned`.

    `found` is the item's value just before the operation, if the reply revealed it. `done` is True if the operation
    succeeded, False if it was refused, and None if its outcome is unknown. In that case `returned` is FOREVER: it may
    take effect at any later time, or never.
    """

    client: str
    key: str
    kind: Kind
    invoked: float
    value: Value = None
    expected: Value = None
    returned: float = FOREVER
    found: Value | Unknown = UNKNOWN
    done: bool | None = None
    consistent: bool = True

    def __str__(self) -> str:
        until = "..." if self.returned == FOREVER else f"{self.returned:.6f}"
        if self.kind in ("get", "delete"):
            asked = ""
        elif self.kind == "replace":
            asked = f" {self.expected} -> {self.value}"
        else:
            asked = f" {self.value}"
        found = "" if self.found is UNKNOWN else f", found {self.found}"
        outcome = {True: "done", False: "refused", None: "unknown"}[self.done]
        return (
            f"{self.invoked:.6f} {until:>10} {self.client:9} {self.kind} {self.key}{asked}: {outcome}"
            f"{found}{'' if self.consistent else ' (eventually consistent)'}"
        )


@dataclass
class ItemHistory:
    """All operations of a run, in order of their beginning."""

    now: Callable[[], float]
    operations: list[ItemOperation] = field(default_factory=list)
    unexpected: list[str] = field(default_factory=list)
    """Answers that no client should ever get."""

    def begin(self, client: str, key: str, kind: Kind, **asked: Any) -> ItemOperation:
        """Record that a client sends an operation now, and return it. `asked` sets its other fields."""
        operation = ItemOperation(client, key, kind, self.now(), **asked)
        self.operations.append(operation)
        return operation

    def end(self, operation: ItemOperation, *, done: bool, found: Value | Unknown = UNKNOWN) -> None:
        """Record the reply to an operation."""
        operation.returned = self.now()
        operation.done = done
        operation.found = found

    def strong_by_key(self) -> Iterator[tuple[str, list[ItemOperation]]]:
        """Yield each key with its operations, except eventually consistent reads and reads without a reply."""
        keys: dict[str, list[ItemOperation]] = {}
        for operation in self.operations:
            if operation.kind == "get" and (operation.done is None or not operation.consistent):
                continue
            keys.setdefault(operation.key, []).append(operation)
        yield from keys.items()
