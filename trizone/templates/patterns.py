"""Matches a parameter's `AllowedPattern` in bounded time, which `re` cannot promise for a stranger's pattern."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from re import _parser, error  # type: ignore[attr-defined]
from typing import Any, Final

from trizone.templates.errors import WorkAllowance

_CATEGORIES: Final[Mapping[str, Callable[[str], bool]]] = {
    "DIGIT": str.isdigit,
    "SPACE": str.isspace,
    "WORD": lambda character: character.isalnum() or character == "_",
}
_IGNORE_CASE: Final = 2
_SET_OPERATIONS: Final = ("[[", "&&", "||", "--", "~~")  # Java has them, and Python warns of them
MAX_PATTERN: Final = 2_000


def matches(pattern: str, text: str, work: WorkAllowance) -> bool | None:
    """None for syntax that only Java has, back references and very long patterns."""
    if len(pattern) > MAX_PATTERN or any(each in pattern for each in _SET_OPERATIONS):
        return None
    work.spend((), len(pattern))
    try:
        parsed = _parser.parse(pattern)
        if parsed.state.flags & _IGNORE_CASE:
            return None
        return len(text) in _PositionSets(text, work).after(parsed, {0})
    except (error, NotImplementedError, RecursionError, OverflowError, ValueError):
        return None


class _PositionSets:
    """Follows all ways through the pattern at once, as sets of positions in the text."""

    def __init__(self, text: str, work: WorkAllowance) -> None:
        self._text, self._work = text, work

    def after(self, sequence: Any, positions: set[int]) -> set[int]:
        self._work.spend(())
        for operation, argument in sequence:
            if not positions:
                break
            self._work.spend((), len(positions), len(positions) * len(argument) * 8 if str(operation) == "IN" else 0)
            positions = self._step(str(operation), argument, positions)
        return positions

    def _step(self, operation: str, argument: Any, positions: set[int]) -> set[int]:
        text = self._text
        if operation == "BRANCH":
            return {end for branch in argument[1] for end in self.after(branch, positions)}
        if operation == "SUBPATTERN" and not argument[1]:
            return self.after(argument[3], positions)
        if operation.endswith("_REPEAT"):
            return self._repeat(argument[0], argument[1], argument[2], positions)
        if operation == "AT" and "BOUNDARY" not in str(argument):
            return positions & {0 if "BEGINNING" in str(argument) else len(text)}
        if operation.startswith("ASSERT") and argument[0] > 0:
            return {at for at in positions if bool(self.after(argument[1], {at})) == (operation == "ASSERT")}
        if operation not in ("ANY", "LITERAL", "NOT_LITERAL", "IN"):
            raise NotImplementedError
        return {at + 1 for at in positions if at < len(text) and _accepts(operation, argument, text[at])}

    def _repeat(self, least: int, most: int, body: Any, positions: set[int]) -> set[int]:
        for _ in range(min(least, len(self._text) + 1)):
            positions = self.after(body, positions)
        reached = set(positions)
        for _ in range(most - least):
            if not (positions := self.after(body, positions) - reached):
                break
            reached |= positions
        return reached


def _accepts(operation: str, argument: Any, character: str) -> bool:
    if operation == "IN":
        return any(_accepts(str(kind), each, character) for kind, each in argument) != (str(argument[0][0]) == "NEGATE")
    if operation == "RANGE":
        return bool(argument[0] <= ord(character) <= argument[1])
    if operation == "CATEGORY":
        return bool(_CATEGORIES[str(argument).rpartition("_")[2]](character)) != ("NOT" in str(argument))
    if operation.endswith("LITERAL"):
        return bool(ord(character) == argument) == (operation == "LITERAL")
    return operation == "ANY" and character != "\n"
