"""Computes a backfill's new attributes for `--set NAME=TEMPLATE` and `--set-json NAME=JSON`. Pure.

A template such as {Status}#{Date} joins other attributes, its *inputs*. The syntax is that of design files.
"""

import json
import re
from collections.abc import Sequence
from typing import Final

from trizone.data_tools.backfill.changes import LackingInputError, ProposedItem, UnconvertibleError
from trizone.data_tools.design.distributions import Field, ValueTemplate
from trizone.data_tools.design.file.entities import parse_template
from trizone.data_tools.design.model import DesignError
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, Item, canonical_value
from trizone.errors import CommandError
from trizone.formats.plain_json import parse_exact, parse_plain

_TYPES: Final = frozenset(("S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"))
_JSON_OBJECT: Final = re.compile(r'(?<!\{)\{\s*("[^"]*"\s*:|\})')
_USE_SET_JSON: Final = " The text of --set looks like JSON; use --set-json for that."


class TemplateTransform:
    """The `Transform` that gives an item all the assigned attributes, or none if it lacks an input.

    `definition` identifies it in a checkpoint. The constructor raises CommandError.

    `constants` are the assignments of --set-json. With `if_missing`, each attribute that an item lacks is set on its
    own. `advice` ends a message about the templates' inputs.
    """

    def __init__(self, assignments: Sequence[str], constants: Sequence[str] = (), *, if_missing: bool = False) -> None:
        self.if_missing = if_missing
        self.definition: list[object] = [*sorted(assignments)]
        if constants or if_missing:  # without these, it must match the checkpoints of earlier releases
            self.definition.append([sorted(constants), if_missing])
        self._templates: dict[str, ValueTemplate] = {}
        self._constants: Item = {}
        self.advice = ""
        for assignment in assignments:
            name, text = self._split("--set", assignment, "NAME=TEMPLATE", "Sort={Status}#{Date}")
            advice = _USE_SET_JSON if _JSON_OBJECT.search(text) else ""
            self.advice = self.advice or advice
            try:
                self._templates[name] = parse_template(text, ())
            except DesignError as error:
                raise CommandError(f"--set {assignment!r}: {str(error).rstrip('.')}.{advice}") from None
        for assignment in constants:
            name, text = self._split("--set-json", assignment, "NAME=JSON", "Points=0")
            self._constants[name] = _constant(assignment, text)
            value = parse_exact(text)
            if not _is_typed(value) and _has_typed_member(value):
                raise CommandError(
                    f"A value within {name!r} looks like DynamoDB JSON, but the value around it is plain; "
                    'give all values a type, as in {"M": {"a": {"N": "1"}}}, or none.'
                )
        self.inputs = {name for template in self._templates.values() for name in template.inputs}
        self.strings = {name for name, each in self._templates.items() if not each.is_copy}
        """The attributes that become strings. A lone {name} keeps its input's type."""
        if both := self.inputs & {*self._templates, *self._constants}:
            raise CommandError(
                f"--set both reads and writes {min(both)!r}, so an item that is seen twice would change twice; "
                "write another attribute, or use --transform."
            )

    def __call__(self, item: Item) -> ProposedItem:
        """Return the item with the attributes set, and the names of the inputs that its write must be conditional on.

        Raises LackingInputError if the item is to be skipped, and UnconvertibleError if an input cannot be joined.
        """
        kept = item if self.if_missing else {}
        templates = {name: each for name, each in self._templates.items() if name not in kept}
        inputs = {name for template in templates.values() for name in template.inputs}
        if not inputs <= item.keys():
            # An input is missing. Only `if_missing` allows a partial change, and only if something is left to set.
            templates = {name: each for name, each in templates.items() if item.keys() >= set(each.inputs)}
            if not self.if_missing or not (templates or self._constants.keys() - item.keys()):
                raise LackingInputError
        for template in templates.values():
            if template.is_copy:
                continue
            for part in template.parts:
                if isinstance(part, Field):
                    _check_joinable(part, item[part.name])
        values = self._constants | {name: each.of(item) for name, each in templates.items()}
        return ProposedItem(item | values | kept, inputs)

    def lacking_inputs(self, item: Item) -> set[str]:
        """Return the attributes that the item lacks, and that a template for it needs."""
        needed = (each for name, each in self._templates.items() if not (self.if_missing and name in item))
        return {name for template in needed for name in template.inputs if name not in item}

    def _split(self, option: str, assignment: str, form: str, example: str) -> tuple[str, str]:
        """Split NAME=TEXT, and check the name. The other arguments are for error messages."""
        name, equals, text = assignment.partition("=")
        if name != name.strip():
            raise CommandError(f"{option} {assignment!r} has a space around its name; write {form}.")
        is_unicode = assignment.encode(errors="replace").decode() == assignment
        if not (name and equals and is_unicode):
            raise CommandError(f"{option} {assignment!r} is not {form}, such as {example!r}.")
        if name in self._templates or name in self._constants:
            raise CommandError(f"{option} names {name!r} twice.")
        return name, text


def _constant(assignment: str, text: str) -> AttributeValue:
    """Parse JSON. An object whose only member is named after a type, such as {"SS": ["a"]}, is DynamoDB JSON."""
    try:
        value = parse_exact(text)
        return canonical_value(json.loads(json.dumps(value)) if _is_typed(value) else parse_plain(text))
    except ApiError as error:
        problem = error.message.rstrip(".")
    except (ValueError, RecursionError) as error:
        problem = f'{error}. Write a value such as 0, true, null, "text" or [1, 2]'
    raise CommandError(f"--set-json {assignment[:200]!r}: {problem}.")


def _is_typed(value: object) -> bool:
    return isinstance(value, dict) and len(value) == 1 and value.keys() <= _TYPES


def _has_typed_member(value: object) -> bool:
    """Return whether any nested value looks like DynamoDB JSON."""
    if not isinstance(value, dict | list):
        return False
    members = value.values() if isinstance(value, dict) else value
    return any(_is_typed(each) or _has_typed_member(each) for each in members)


def _check_joinable(field: Field, value: AttributeValue) -> None:
    if not value.keys() & {"S", "N"}:
        raise UnconvertibleError(f"{field.name} is neither a string nor a number, so a template cannot join it")
    if field.width and not value.get("N", "0").isdigit():
        raise UnconvertibleError(f"{field.name} is negative or a fraction, which zeros in front would not sort")
