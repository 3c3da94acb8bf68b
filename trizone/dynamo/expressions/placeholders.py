"""Writes the expressions of a request, with a placeholder for every name and value."""

from collections.abc import Iterable
from typing import Any

from trizone.dynamo.values import AttributeValue, Item


class Placeholders:
    """Collects the placeholders of one request. Each is a prefix and a number."""

    def __init__(self, name_prefix: str = "#n", value_prefix: str = ":v") -> None:
        self._name_prefix, self._value_prefix = name_prefix, value_prefix
        self._names: dict[str, str] = {}
        self._values: Item = {}

    def fill(self, template: str, name: str, *values: AttributeValue) -> str:
        """Return a template such as "{} < {}" with the placeholders of an attribute's name and of the values."""
        added = {f"{self._value_prefix}{number}": value for number, value in enumerate(values, len(self._values))}
        self._values |= added
        return template.format(self._names.setdefault(name, f"{self._name_prefix}{len(self._names)}"), *added)

    def update(self, written: Item, removed: Iterable[str]) -> str:
        """Return the UpdateExpression that sets and removes these attributes."""
        clauses = {
            "SET": [self.fill("{} = {}", name, value) for name, value in written.items()],
            "REMOVE": [self.fill("{}", name) for name in removed],
        }
        return " ".join(f"{word} {', '.join(parts)}" for word, parts in clauses.items() if parts)

    def request(self, **members: Any) -> dict[str, Any]:
        """Return these members and those that define the placeholders, without the ones that are empty or false."""
        names = {placeholder: name for name, placeholder in self._names.items()}
        members |= {"ExpressionAttributeNames": names, "ExpressionAttributeValues": self._values}
        return {member: value for member, value in members.items() if value}
