"""Computes the capacity units and the monthly cost of a workload, with sentences that explain them.

The design lab's cost page calls `estimate_of` with its form's values. They become a design document with access
patterns named `READ` and `WRITE`, which `checked` evaluates as `trizone design check` would.
"""

from functools import lru_cache
from typing import NamedTuple

from trizone.console.lab.inputs import counted, number_text
from trizone.console.lab.outcomes import CACHED, checked
from trizone.console.lab.workload import KB, READ, WRITE, CostInputs
from trizone.data_tools.design.costs import Bill, BilledUse, Prices, bill_of, provisioned_units
from trizone.data_tools.design.report import CostShare
from trizone.data_tools.design.sample import TABLE
from trizone.data_tools.design.usage import DesignFinding, PatternUse, Units
from trizone.dynamo.capacity import READ_UNIT_SIZE, WRITE_UNIT_SIZE, read_units, write_units


class UnitsView(NamedTuple):
    """The units of one request (`each`) and of a second at the `peak`, with sentences that explain them."""

    each: float
    peak: int
    reasons: list[str]


class CostEstimate(NamedTuple):
    """All that the cost page shows. `costs` are those of one region without the free tier, by table and index."""

    read: UnitsView
    write: UnitsView
    use: BilledUse
    bill: Bill
    prices: Prices
    costs: list[CostShare]
    warnings: list[DesignFinding]

    @property
    def totals(self) -> dict[str, float]:
        """Dollars a month, by mode."""
        shared = self.bill.storage + self.bill.other
        return {"On demand": self.bill.on_demand + shared, "Provisioned": self.bill.provisioned + shared}

    @property
    def advice(self) -> str:
        """Which mode is cheaper when."""
        # `break_even` is the average use, as a fraction of the peak, at which both modes cost the same.
        if (point := self.bill.break_even) is None:
            return "Without paid requests on demand, there is no break-even point."
        if point == 0:
            return "Provisioned capacity costs nothing here, so it is cheaper at any use."
        if point > 1:
            return "On demand is cheaper at any use."
        return f"The modes break even at {point:.1%} average use. Below it on demand is cheaper, above it provisioned."


@lru_cache(maxsize=CACHED)
def estimate_of(inputs: CostInputs) -> CostEstimate:
    """Return the estimate for these inputs. Blocks, and raises ValueError if the workload is impossible."""
    _, report = checked(inputs.document())
    # If any access pattern cannot be served, report the first.
    for each in report.failed:
        raise ValueError(f"{each.failure} {each.remedy}")
    use = BilledUse(
        read_units=sum(each.read_units for each in report.costs),
        write_units=sum(each.write_units for each in report.costs),
        utilization=report.utilization,
        size=sum(each.size for each in report.costs) if inputs.storage_gb else 0,
        infrequent_access=inputs.table_class == "infrequent",
        regions=inputs.regions,
        recovery=inputs.recovery,
        backup_gb=inputs.backup_gb,
        restore_gb=inputs.restore_gb,
        stream_reads=inputs.stream_reads,
        free_tier=inputs.free_tier,
    )
    uses = {each.name: each for each in report.patterns}
    read, written = uses[READ], uses[WRITE].write_units
    return CostEstimate(
        UnitsView(sum(read.read_units.values()), provisioned_units(use.read_units), _read_reasons(inputs, read)),
        UnitsView(sum(written.values()), provisioned_units(use.write_units), _write_reasons(inputs, written)),
        use,
        bill_of(use, report.prices),
        report.prices,
        report.costs,
        [each for each in report.findings if each.kind == "index"],
    )


def _rounding(size: int, steps: float, step: int) -> str:
    """Return a sentence on how `size` bytes round up to billing steps of `step` bytes."""
    verb = "is exactly" if size == steps * step else "rounds up to"
    return f"{number_text(size / KB, 3)} KB {verb} {counted(steps, 'step')} of {step // KB} KB."


def _read_reasons(inputs: CostInputs, read: PatternUse) -> list[str]:
    size = inputs.item_bytes * inputs.items_per_read
    reasons = [_rounding(size, read_units(size, consistent=True), READ_UNIT_SIZE)]
    if inputs.items_per_read > 1:
        reasons.insert(0, "A Query adds up its items before any filter, and rounds once for each page of 1 MB.")
    price = {
        "eventual": "An eventually consistent read pays half a unit a step.",
        "strong": "A strongly consistent read pays one unit a step.",
        "transaction": "A transaction pays two units a step, even if it is cancelled.",
    }
    return [*reasons, price[inputs.consistency], *([f"It takes {read.requests:g} pages."] if read.requests > 1 else [])]


def _write_reasons(inputs: CostInputs, units: Units) -> list[str]:
    """Explain the cost of one write. `units` has the table's units under `TABLE`, and those of each index."""
    size, own = inputs.item_bytes, units[TABLE]
    reasons = [_rounding(size, write_units(0, size), WRITE_UNIT_SIZE)]
    if inputs.write_type == "transaction":
        reasons.append("A transaction pays two units a step, even if it is cancelled. Indexes are not doubled.")
    else:
        reasons.append("A write pays one unit a step, for the whole item.")
    if added := sum(units.values()) - own:
        reasons.append(f"Indexes add {counted(added, 'unit')} to the table's {own:g}: {added / own:.0%} more.")
        if inputs.write_type == "move":
            reasons.append("A changed index key is a delete and a put in that index.")
        reasons.append("An exhausted index throttles the table's writes.")
    elif inputs.indexes:
        reasons.append("No index entry changes, so the indexes add nothing.")
    return reasons
