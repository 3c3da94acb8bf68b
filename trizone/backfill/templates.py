"""The transform of `--set NAME=TEMPLATE`, with the templates of design files. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from trizone.backfill.changes import LackingInputError, ProposedItem, UnconvertibleError
from trizone.design.distributions import Field, ValueTemplate
from trizone.design.file.entities import parse_template
from trizone.design.model import DesignError
from trizone.dynamo.values import AttributeValue, Item
from trizone.errors import CommandError


class TemplateTransform:
    """Gives an item all the attributes or none. `definition` identifies it. The constructor raises CommandError."""

    def __init__(self, assignments: Sequence[str]) -> None:
        self.definition = sorted(assignments)
        self._templates: dict[str, ValueTemplate] = {}
        for assignment in assignments:
            name, equals, text = assignment.partition("=")
            if name != name.strip():
                raise CommandError(f"--set {assignment!r} has a space around its name; write NAME=TEMPLATE.")
            if not (name and equals) or assignment.encode(errors="replace").decode() != assignment:
                raise CommandError(f"--set {assignment!r} is not NAME=TEMPLATE, such as 'Sort={{Status}}#{{Date}}'.")
            if name in self._templates:
                raise CommandError(f"--set names {name!r} twice.")
            try:
                self._templates[name] = parse_template(text, ())
            except DesignError as error:
                raise CommandError(f"--set {assignment!r}: {error}") from None
        self.inputs = {name for template in self._templates.values() for name in template.inputs}
        if both := self.inputs & self._templates.keys():
            raise CommandError(
                f"--set both reads and writes {min(both)!r}, so an item that is seen twice would change twice; "
                "write another attribute, or use --transform."
            )

    def __call__(self, item: Item) -> ProposedItem:
        """Return the item with the attributes set, as a `Transform` does."""
        if not self.inputs <= item.keys():
            raise LackingInputError
        for template in self._templates.values():
            for part in () if template.is_copy else template.parts:
                if isinstance(part, Field):
                    _check_joinable(part, item[part.name])
        return ProposedItem(item | {name: each.of(item) for name, each in self._templates.items()}, self.inputs)


def _check_joinable(field: Field, value: AttributeValue) -> None:
    if not value.keys() & {"S", "N"}:
        raise UnconvertibleError(f"{field.name} is neither a string nor a number, so a template cannot join it")
    if field.width and not value.get("N", "0").isdigit():
        raise UnconvertibleError(f"{field.name} is negative or a fraction, which zeros in front would not sort")
