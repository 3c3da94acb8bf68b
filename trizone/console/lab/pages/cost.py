"""Draws the design lab's capacity and cost calculator: a form for a workload, and its units and monthly bill.

`LiveResults` watches the fields. After each change it reads the form, runs `estimate_of` in a thread, and shows the
result. Fields are named after the members of `CostInputs` and `Prices`.
"""

from collections.abc import Mapping
from typing import Any, Final

from nicegui import ui
from nicegui.elements.mixins.value_element import ValueElement

from trizone.console.lab import workload
from trizone.console.lab.calculator import CostEstimate, estimate_of
from trizone.console.lab.inputs import counted, dollars, number_text
from trizone.console.lab.pages.charts import draw_break_even, draw_headings, draw_shares
from trizone.console.lab.pages.live import LiveResults
from trizone.console.lab.shop import PROJECTIONS
from trizone.console.lab.workload import NUMBERS, PRESETS, PRICES, CostInputs
from trizone.console.pages.widgets import ActionButton, Redrawn, box, card, choice_field, text, text_field
from trizone.console.session import ConsoleSession
from trizone.data_tools.design.costs import ITEM_OVERHEAD, MONTH_H, Prices
from trizone.toolkit.terminal.sizes import size_text

_CHOICES: Final[dict[str, tuple[str, Mapping[str, str]]]] = {
    "consistency": ("Read consistency", workload.CONSISTENCIES),
    "write_type": ("Write type", workload.WRITE_TYPES),
    "projection": ("Index projection", PROJECTIONS),
    "table_class": ("Table class", workload.TABLE_CLASSES),
}
_SWITCHES: Final = {"recovery": "Point-in-time recovery", "free_tier": "Free tier"}
# The fields of the two cards, in their order, separated by spaces.
_TRAFFIC: Final = "reads writes consistency write_type item_kb items_per_read average_percent indexes"
_STORAGE: Final = "storage_gb table_class regions stream_reads backup_gb restore_gb recovery free_tier"


async def cost_part(_: ConsoleSession) -> None:
    """Draw the calculator. The callbacks are closures because `live` must exist before the form and the results."""

    def inputs() -> CostInputs:
        return form.inputs()

    def show(estimate: CostEstimate) -> None:
        results.show(estimate)

    live = LiveResults(inputs, estimate_of, show)
    with box("lab-columns wide"):
        with box("lab-form"):
            form = CostForm(live)
        results = Redrawn("stack lab-results", _draw_results)
    await live.refresh()


class CostForm:
    """The calculator's fields. Choosing a preset fills in all but the prices."""

    def __init__(self, live: LiveResults[CostInputs, CostEstimate]) -> None:
        self._live = live
        self._fields: dict[str, ValueElement[Any]] = {}
        label, first = next(iter(PRESETS.items()))
        with card("Traffic"):
            choice_field("Preset", list(PRESETS), label).on_value_change(lambda event: self._fill(PRESETS[event.value]))
            self._draw_fields(f"{_TRAFFIC} projection index_percent", first)
        with card("Storage and extras"):
            self._draw_fields(_STORAGE, first)
            text("Lambda's stream reads are free: leave them out.", "muted small")
            with box("", "details"):
                text("Change the prices", tag="summary")
                with box("lab-fields"):
                    self._prices = {name: live.number(each, getattr(Prices(), name)) for name, each in PRICES.items()}
                    self._prices["date"] = live.watch(text_field("Date of the prices", Prices().date))
                    ActionButton("Reset prices", self._reset_prices)

    def inputs(self) -> CostInputs:
        """Return the parsed values of the fields. Raises ValueError."""
        fields = {name: each.value for name, each in self._fields.items()}
        return workload.inputs_of(fields, {name: each.value for name, each in self._prices.items()})

    def _draw_fields(self, names: str, first: CostInputs) -> None:
        with box("lab-fields"):
            for name in names.split():
                value = getattr(first, name)
                if name in NUMBERS:
                    self._fields[name] = self._live.number(NUMBERS[name], value)
                elif name in _CHOICES:
                    self._fields[name] = self._live.watch(choice_field(*_CHOICES[name], value))
                else:
                    self._fields[name] = self._live.watch(ui.checkbox(_SWITCHES[name], value=value).props("dense"))

    def _fill(self, preset: CostInputs) -> None:
        for name, field in self._fields.items():
            field.value = number_text(getattr(preset, name)) if name in NUMBERS else getattr(preset, name)

    def _reset_prices(self) -> None:
        for name, field in self._prices.items():
            field.value = number_text(getattr(Prices(), name)) if name in PRICES else Prices().date


def _draw_results(estimate: CostEstimate) -> None:
    with box("lab-pairs"):
        for kind, units in (("read", estimate.read), ("write", estimate.write)):
            with card(f"One {kind}"):
                with box("line"):
                    text(counted(units.each, f"{kind} unit"), "figure")
                    text(f"{units.peak:,} a second at the peak", "muted small push")
                text(" ".join(units.reasons), "muted")
    with card("Cost of a month"):
        _draw_bill(estimate)
        text(estimate.advice)
        draw_break_even(estimate.bill, estimate.use.utilization)
        source = "US dollars in us-east-1, from public quotations of AWS's price list of"
        source = source if estimate.prices == Prices() else "Your prices, dated"
        text(
            f"{source} {estimate.prices.date}. A month has {MONTH_H} hours. The chart shows reads and writes only. "
            f"Storage counts {ITEM_OVERHEAD} bytes more for each item and index entry.",
            "muted small lab-note",
        )
    draw_shares(estimate.costs, estimate.warnings)


def _draw_bill(estimate: CostEstimate) -> None:
    bill, totals = estimate.bill, estimate.totals
    regions = f" in each of {estimate.use.regions} regions" if estimate.use.regions > 1 else ""
    storage = f"Storage of {size_text(estimate.use.size)}{regions}" if estimate.use.size else "Storage"
    rows = {
        "Reads and writes": (bill.on_demand, bill.provisioned),
        storage: (bill.storage, bill.storage),
        "Recovery, backups, restores and streams": (bill.other, bill.other),
    }
    with box("lab-table lab-bill", "table"):
        draw_headings("", *totals)
        for label, amounts in rows.items():
            with box("", "tr"):
                text(label, tag="th").props("scope=row")
                for amount in amounts:
                    text(dollars(amount), tag="td")
        with box("", "tr"):
            text("Total", tag="th").props("scope=row")
            for total in totals.values():
                text(dollars(total), f"figure {'good' if total < max(totals.values()) else ''}", "td")
