"""The form that makes a Query, a Scan or a PartiQL statement.

Each condition on a key or in a filter is a mutable `Criterion`, which its fields update. The index "" is the table
itself.
"""

from collections.abc import Awaitable, Callable, Sequence

from nicegui import ui

from trizone.console.model.actions import ApiAction
from trizone.console.model.item_actions import KEY_OPERATORS, OPERATORS, Criterion, search
from trizone.console.model.saved_search import SavedSearch
from trizone.console.model.values import TYPES
from trizone.console.pages.widgets import FIELD_PROPS, ActionButton, ModeSwitch, Redrawn, box, choice_field, text_field
from trizone.dynamo.definition.spec import TableSpec


class SearchForm:
    """Enter in a field calls `run`, as Ctrl+Enter does in the statement. Each edit calls `changed`.

    The form begins with the search `saved`.
    """

    def __init__(
        self, table: TableSpec, saved: SavedSearch, run: Callable[[], Awaitable[None]], changed: Callable[[], None]
    ) -> None:
        self._table = table
        self._changed = changed
        self._keys: list[Criterion] = []
        self._saved_keys = {each.name: each for each in saved.keys}
        self._filters: dict[int, Criterion] = {}
        self._mode = ModeSwitch(("Scan or query", "PartiQL"), self._select)
        with box("stack") as self._conditions, box("keys"):
            indexes = {each.name: each.name for each in table.local_indexes + table.global_indexes}
            self._index = choice_field("Table or index", {"": table.name} | indexes, saved.index)
            keys = Redrawn("keys key-fields", self._draw_keys)
        statement = saved.statement or f'SELECT * FROM "{table.name}"'
        self._statement = ui.textarea("Statement", value=statement, on_change=changed)
        self._statement.props(f"{FIELD_PROPS} autogrow").set_visibility(False)
        with box("line"):
            self._run = ActionButton("Run", run, "primary")
            with box("line") as self._options:
                ActionButton("Add filter", lambda: self._add_filter(Criterion()))
                self._descending = ui.checkbox("Descending", value=saved.descending, on_change=changed).props(
                    "dense size=sm"
                )
        for modifier in ("ctrl", "meta"):
            self._statement.on(f"keydown.{modifier}.enter", self._run.press, [])
        self._index.on_value_change(lambda: keys.show(self._index.value)).on_value_change(changed)
        keys.show(saved.index)
        for criterion in saved.filters:
            self._add_filter(criterion)
        if saved.statement:
            self._show_mode("PartiQL")

    def saved(self) -> SavedSearch:
        """Return the fields that the current mode shows."""
        if self._mode.value == "PartiQL":
            return SavedSearch(statement=self._statement.value)
        keys = [each for each in self._keys if each.value]
        return SavedSearch(self._index.value, keys, list(self._filters.values()), bool(self._descending.value))

    def action(self) -> ApiAction:
        """Return the request that the form describes. Raises ValueError and ApiError."""
        if self._mode.value == "PartiQL":
            return ApiAction("ExecuteStatement", {"Statement": self._statement.value})
        filters = list(self._filters.values())
        return search(self._table, self._index.value, self._keys, filters, descending=bool(self._descending.value))

    def _select(self, mode: str) -> None:
        self._show_mode(mode)
        self._changed()

    def _show_mode(self, mode: str) -> None:
        self._mode.select(mode)
        self._statement.visible = mode == "PartiQL"
        self._conditions.visible = self._options.visible = mode != "PartiQL"

    def _draw_keys(self, index: str) -> None:
        kinds = self._table.key(index)
        self._keys = [self._saved_keys.pop(name, Criterion(name, kind)) for name, kind in kinds.items()]
        for key in self._keys:
            if key.name in self._table.key(index, "HASH"):
                self._connect(text_field(f"{key.name} (partition key)", key.value), key, "value")
            else:
                with box("line with-operator"):
                    self._draw_comparison(key, list(KEY_OPERATORS), f"{key.name} (sort key)")

    def _add_filter(self, criterion: Criterion) -> None:
        def remove() -> None:
            del self._filters[row.id]
            self._changed()
            ui.run_javascript(f"getHtmlElement({self._run.id}).focus()")
            row.delete()

        with self._conditions, box("line") as row:
            self._filters[row.id] = criterion
            self._connect(text_field("Attribute", criterion.name).props("autofocus"), criterion, "name")
            self._connect(choice_field("Type", TYPES | {"JSON": "Other, as JSON"}, criterion.kind), criterion, "kind")
            self._draw_comparison(criterion, list(OPERATORS), "Value")
            ActionButton("Remove", remove)

    def _draw_comparison(self, criterion: Criterion, operators: Sequence[str], label: str) -> None:
        def show_operands() -> None:
            value.visible, upper.visible = len(criterion.operands) > 0, len(criterion.operands) > 1

        operator = choice_field("Condition", operators, criterion.operator)
        value, upper = text_field(label, criterion.value), text_field("and", criterion.upper)
        self._connect(operator, criterion, "operator")
        self._connect(value, criterion, "value")
        self._connect(upper, criterion, "upper")
        operator.on_value_change(show_operands)
        show_operands()

    def _connect(self, field: ui.input | ui.select, criterion: Criterion, member: str) -> None:
        """Copy each edit of the field into `member` of the criterion, and let Enter run the search."""
        field.on_value_change(lambda: setattr(criterion, member, field.value)).on_value_change(self._changed)
        if isinstance(field, ui.input):
            field.on("keydown.enter", self._run.press, [])
