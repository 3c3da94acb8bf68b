"""Finds the names in a statement that are probably mistakes, although DynamoDB accepts them. Pure.

In `stage <> "SHIPPED"`, the double quotes name an attribute that no item has, so the condition always holds. In
`pk = 'a'`, a table whose key is `PK` is scanned in vain. Such a name is a *suspect* until an item proves to have it.
"""

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Final, NamedTuple, cast

from trizone.api.partiql.lalr import Tree
from trizone.api.partiql.syntax import read
from trizone.api.partiql.tokens import Token, unquoted
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.errors import ApiError

_COMPARISONS: Final = frozenset({"compare", "among", "not_among"})
"""Rules with two operands, of which either may be the value."""
_ATTRIBUTE_FIRST: Final = frozenset({"between", "not_between", "assignment", "call"})
"""Rules whose first operand is an attribute, and whose others are values."""
_MADE_OF_VALUES: Final = frozenset({"sequence", "bag", "pair", "arithmetic"})
_ATTRIBUTES: Final = frozenset({"path", "call"})
"""Operands that depend on the item."""
_EXISTENCE_TESTS: Final = frozenset({"attribute_exists", "attribute_not_exists"})
_WRITES: Final = frozenset({"insert", "update", "update_from", "delete"})


class Suspect(NamedTuple):
    """An attribute's name, and the warning to give if no item has that attribute."""

    name: str
    warning: str


class StatementNames:
    """The attributes that a statement names. A statement that cannot be parsed has none."""

    def __init__(self, text: str) -> None:
        self._nodes: list[Tree] = []
        with suppress(ApiError, UnicodeError):
            self._nodes = list(at_once(read(text)).subtrees())

    @property
    def table(self) -> str:
        """The table that the statement names, or ""."""
        return next((unquoted(_first_name(source)) for source in self._of_kinds({"source"})), "")

    @property
    def guarding(self) -> set[str]:
        """The attributes on which the condition of a write depends."""
        return {unquoted(_first_name(node)) for node in self._guards() if node.data == "path"}

    def suspects(self, keys: Collection[str], known: Collection[str] = ()) -> list[Suspect]:
        """Return each suspect once, given the key attributes of the table and its indexes, and other attributes."""
        existing = {*keys, *known}
        meant = {*existing, *self._tested_for_existence()}
        # A test for existence does not excuse a guard: `Locked IS MISSING` holds for an item that has `locked`.
        guards = [each for each in self._misspelled_guards(existing) if each.name not in existing]
        others = (*self._misspelled_keys(keys), *self._names_as_values(meant))
        found = (*guards, *(each for each in others if each.name not in meant))
        return list({each.name: each for each in found}.values())

    def _of_kinds(self, kinds: Collection[str]) -> Iterator[Tree]:
        return (node for node in self._nodes if node.data in kinds)

    def _guards(self) -> list[Tree]:
        """Return all parts of the statement's condition, if it is a write."""
        conditions = self._of_kinds({"where"}) if any(self._of_kinds(_WRITES)) else ()
        return [node for where in conditions for node in where.subtrees()]

    def _misspelled_guards(self, known: Collection[str]) -> Iterator[Suspect]:
        by_folded = {name.casefold(): name for name in known}
        for name in sorted(self.guarding):
            if meant := by_folded.get(name.casefold()):
                yield Suspect(name, f"Names are case-sensitive, and {name} was not found. Did you mean {meant}?")

    def _misspelled_keys(self, keys: Collection[str]) -> Iterator[Suspect]:
        by_folded = {key.casefold(): key for key in keys}
        items = (record for insert in self._of_kinds({"insert"}) for record in _operands(insert))
        members = (pair for record in items if record.data == "record" for pair in _operands(record))
        for node in (*self._of_kinds({"path"}), *members):
            name = unquoted(_first_name(node))
            if key := by_folded.get(name.casefold()):
                yield Suspect(name, f"{name} is not a key, since names are case-sensitive. Did you mean {key}?")

    def _names_as_values(self, meant: Collection[str]) -> Iterator[Suspect]:
        """Yield the double-quoted names where a value is expected. In a write's condition, bare ones count too."""
        guards = set(map(id, self._guards()))
        for node in self._nodes:
            for token in filter(None, map(_lone_name, _values_of(node, meant))):
                name = unquoted(token)
                string = "'" + name.replace("'", "''") + "'"
                advice = f"no item was found to have it. For a string, write {string}."
                if token.type == "QUOTED":
                    yield Suspect(name, f"In double quotes, {token} names an attribute, and {advice}")
                elif id(node) in guards:
                    yield Suspect(name, f"Without quotes, {token} names an attribute, and {advice}")

    def _tested_for_existence(self) -> Iterator[str]:
        """Yield the attributes that the statement tests with IS or a function, and so expects some items to lack."""
        calls = (call for call in self._of_kinds({"call"}) if str(call.children[0]).lower() in _EXISTENCE_TESTS)
        for test in (*self._of_kinds({"of_type", "not_of_type"}), *calls):
            yield from (unquoted(_first_name(each)) for each in _operands(test)[:1] if each.data == "path")


def _values_of(node: Tree, meant: Collection[str]) -> list[Tree]:
    """Return the operands of a rule in whose place a value is expected."""
    operands = _operands(node)
    if node.data in _COMPARISONS:
        left, right = operands
        if left.data not in _ATTRIBUTES:
            return []
        if (name := _lone_name(right)) is not None and unquoted(name) in meant:
            return [left]
        is_attribute = right.data in _ATTRIBUTES and not _is_doubtful(right, meant)
        return [left] if is_attribute and _is_doubtful(left, meant) else [right]
    if node.data in _ATTRIBUTE_FIRST:
        return operands[1:]
    return operands if node.data in _MADE_OF_VALUES else []


def _is_doubtful(node: Tree, meant: Collection[str]) -> bool:
    """Return whether the operand is a double-quoted name that is not known to be an attribute."""
    name = _lone_name(node)
    return name is not None and name.type == "QUOTED" and unquoted(name) not in meant


def _operands(node: Tree) -> list[Tree]:
    return [child for child in node.children if isinstance(child, Tree)]


def _lone_name(node: Tree) -> Token | None:
    """Return the name if the operand is nothing but a name."""
    return _first_name(node) if node.data == "path" and len(node.children) == 1 else None


def _first_name(node: Tree) -> Token:
    """Return the token with which a path, a source or a member of a map begins."""
    first = node.children[0]
    return cast(Token, first.children[0] if isinstance(first, Tree) else first)
