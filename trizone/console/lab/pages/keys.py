"""Draws the design lab's key simulator, where users choose keys and indexes for the orders of an imaginary shop.

After each change of the form, `LiveResults` runs `shop_outcome` in a thread. The outcome has the write load of each
partition, how each query is served, and which goals of the *challenge*, a small exercise, are met.
"""

from collections.abc import Sequence

from nicegui import ui

from trizone.console.lab import shop
from trizone.console.lab.inputs import counted
from trizone.console.lab.pages.charts import draw_headings, draw_load, draw_note, draw_shares
from trizone.console.lab.pages.export import DesignExport
from trizone.console.lab.pages.live import LiveResults
from trizone.console.lab.shop import IndexChoice, ShopChoice
from trizone.console.lab.simulator import QueryVerdict, ShopOutcome, shop_outcome
from trizone.console.pages.widgets import ActionButton, Redrawn, box, card, choice_field, text
from trizone.console.session import ConsoleSession
from trizone.data_tools.design.usage import figure


async def keys_part(session: ConsoleSession) -> None:
    """Draw the simulator. The callbacks are closures because `live` must exist before the form and the results."""

    def choice() -> ShopChoice:
        return form.choice()

    def show(outcome: ShopOutcome) -> None:
        challenge.show(outcome)
        form.sharding.text = outcome.sharding
        results.show(outcome)

    challenge = ChallengeCard()
    live = LiveResults(choice, shop_outcome, show)
    with box("lab-columns"):
        with box("lab-form"):
            form = ShopForm(live)
            DesignExport(session, shop.TABLE_NAME, lambda name: choice().document(name))
        results = Redrawn("stack lab-results", _draw_results)
    await live.refresh()


class ChallengeCard:
    """The task, its conditions and a hint."""

    def __init__(self) -> None:
        with box("card lab-challenge", "section").props("aria-label=Challenge") as self._card:
            with box("line"):
                text("Challenge", tag="h2")
                self._state = text().props("role=status")
                text(f"A food shop takes {shop.ORDERS_PER_SECOND:,} new orders a second. Choose its keys.", "muted")
            self._goals = Redrawn("lab-goals", self._draw_goals)
            with box("", "details") as self._details:
                text("Hint", tag="summary")
                self._hint = text()
            self._next = text()

    def show(self, outcome: ShopOutcome) -> None:
        """Tick off the conditions."""
        met, solved = sum(each.is_met for each in outcome.goals), outcome.is_solved
        self._state.classes(replace=f"badge {'lab-solved' if solved else 'muted'}")
        self._state.text = "Solved" if solved else f"{met} of {len(outcome.goals)}"
        self._card.props["data-solved"] = solved
        self._goals.show([(each.text, each.is_met) for each in outcome.goals])
        # The hint is folded away until the challenge is solved. Then it says what to try next, and is shown openly.
        self._hint.text = self._next.text = outcome.hint
        self._details.visible, self._next.visible = not solved, solved

    def _draw_goals(self, goals: Sequence[tuple[str, bool]]) -> None:
        for label, is_met in goals:
            with box(f"lab-goal {'met' if is_met else ''}"):
                tick = text("✓" if is_met else "✕", "lab-tick").props("role=img")
                tick.props["aria-label"] = "met" if is_met else "not met"
                text(label)


class ShopForm:
    """The fields for the table's keys, and for the remedies of a poor choice: write sharding and indexes."""

    def __init__(self, live: LiveResults[ShopChoice, ShopOutcome]) -> None:
        self._live, first = live, ShopChoice("status", "orderId")
        self._rows: list[IndexRow] = []
        with card("Keys"):
            with box("lab-fields"):
                self._partition = live.watch(choice_field("Partition key", shop.PARTITION_KEYS, first.partition_key))
                self._sort = live.watch(choice_field("Sort key", shop.SORT_KEYS, first.sort_key))
                self._rate = live.number(shop.RATE, first.rate)
            with box("lab-meanings small"):
                for name, meaning in shop.MEANINGS.items():
                    text(name, tag="code")
                    text(meaning, "muted")
        with card("Remedies"):
            with box("lab-fields"):
                self._suffix = live.watch(choice_field("Write sharding", shop.SUFFIXES, first.suffix))
                self._shards = live.number(shop.SHARDS, first.shards)
            self.sharding = text(classes="small lab-note")
            self._indexes = box("stack lab-indexes")
            with box("line"):
                self._buttons = [
                    ActionButton("Add global index", lambda: self._add(IndexChoice("storeId", "orderKey"))),
                    ActionButton("Add local index", lambda: self._add(IndexChoice("", "orderDate"))),
                ]
        self._shards.visible = False
        self._suffix.on_value_change(lambda: self._shards.set_visibility(bool(self._suffix.value)))

    def choice(self) -> ShopChoice:
        """Return the parsed values of the fields. Raises ValueError."""
        rate = int(shop.RATE.parse(self._rate.value))
        shards = int(shop.SHARDS.parse(self._shards.value)) if self._suffix.value else 1
        indexes = tuple(each.choice() for each in self._rows)
        return ShopChoice(self._partition.value, self._sort.value, rate, self._suffix.value, shards, indexes)

    async def _add(self, first: IndexChoice) -> None:
        """Add the fields of an index, with `first` as their initial values."""

        async def remove() -> None:
            if row not in self._rows:  # a double click
                return
            self._rows.remove(row)
            with self._indexes:  # the button's own place is deleted
                row.box.delete()
                ui.run_javascript(f"getHtmlElement({self._buttons[0].id}).focus()")
                await self._changed()

        with self._indexes:
            self._rows.append(row := IndexRow(self._live, first))
        with row.heading:
            text("Remove", "button push", "button").on("click", remove, [])  # an ActionButton cannot delete itself
        await self._changed()

    async def _changed(self) -> None:
        for number, row in enumerate(self._rows, 1):
            row.number(number)
        for button in self._buttons:
            button.allow(len(self._rows) < shop.INDEXES_MAX)
        await self._live.refresh()


class IndexRow:
    """The fields of one index, initially as in `first`. If that has no partition key, the index is local."""

    def __init__(self, live: LiveResults[ShopChoice, ShopOutcome], first: IndexChoice) -> None:
        self._is_global = bool(first.partition_key)
        with box("lab-index").props("role=group") as self.box:
            with box("line") as self.heading:
                self._title = text(tag="h3")
            with box("lab-fields"):
                keys = shop.PARTITION_KEYS
                self._partition = live.watch(choice_field("Index partition key", keys, first.partition_key or keys[0]))
                self._sort = live.watch(choice_field("Index sort key", shop.SORT_KEYS, first.sort_key))
                self._projection = live.watch(choice_field("Projection", shop.PROJECTIONS, first.projection))
                self._shards = live.number(shop.SHARDS._replace(label="Index shards"), first.shards)
            if not self._is_global:
                text("It has the table's partition key, and its writes count in the table's bars.", "muted small")
        self._partition.visible = self._shards.visible = self._is_global

    def number(self, number: int) -> None:
        """Show this number in the index's title."""
        self._title.text = self.box.props["aria-label"] = f"Index {number}, {'global' if self._is_global else 'local'}"

    def choice(self) -> IndexChoice:
        """Return the parsed values of the fields. Raises ValueError."""
        shards = int(shop.SHARDS._replace(label="Index shards").parse(self._shards.value))
        partition_key = self._partition.value if self._is_global else ""
        return IndexChoice(partition_key, self._sort.value, self._projection.value, shards)


def _draw_results(outcome: ShopOutcome) -> None:
    """Draw the table's load (the first of `outcome.loads`), the queries, the indexes' loads, and the costs."""
    draw_load(outcome.loads[0])
    with box("card", "section").props("aria-label=Queries"):
        with box("line"):
            text("Queries", tag="h2")
            lost = outcome.overwrites
            text("keys are not unique" if lost else "keys are unique", f"badge {'bad' if lost else 'good'}")
            text("items and read units, on average", "muted small push")
        if lost:
            draw_note(lost.text.removeprefix("The key is not unique. "), lost.remedy)
        with box("lab-table lab-queries", "table"):
            draw_headings("", "Operation", "Read", "Returned", "Units")
            for name, verdict in outcome.queries.items():
                _draw_query(name, verdict)
    for each in outcome.loads[1:]:
        draw_load(each)
    draw_shares(outcome.costs, outcome.warnings)


def _draw_query(name: str, verdict: QueryVerdict) -> None:
    use = verdict.use
    with box("", "tr"):
        with box("", "th").props("scope=row"):
            text(name)
            with box("small lab-why"):
                text(f"{verdict.text} ", "muted", "code" if verdict.is_served else "span")
                text(verdict.remedy, "muted", "span")
        with box("", "td"):
            text(verdict.label, f"badge {verdict.tone}", "span")
            requests = counted(round(use.requests, 1), "request") if use.requests > 1 else ""
            text(", ".join(filter(None, (use.index, requests))), "muted small")
        for value in (round(use.items_read), round(use.items_returned), sum(use.read_units.values())):
            text(figure(value), tag="td")
