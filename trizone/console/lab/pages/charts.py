"""The lab's charts. They are plain elements, so they follow the theme and screen readers find their figures."""

from collections.abc import Sequence

from trizone.console.lab.inputs import dollars
from trizone.console.lab.outcomes import LoadView, key_value_label
from trizone.console.pages.widgets import box, text
from trizone.data_tools.design.costs import Bill
from trizone.data_tools.design.findings import subject_of
from trizone.data_tools.design.report import CostShare
from trizone.data_tools.design.usage import DesignFinding, figure


def draw_load(view: LoadView) -> None:
    """Draw a card with a bar for each partition, the limit, and the busiest keys."""
    load = view.load
    title = f"Writes to the index {load.index}" if load.index else "Writes to the table"
    top = max(*load.partitions, load.limit)
    with box("card", "section") as section:
        section.props["aria-label"] = title
        with box("line"):
            text(title, tag="h2")
            text(view.verdict, f"badge {view.tone}")
            text("write units a second on each partition", "muted small push")
        with box("lab-load"):
            with box("lab-bars").props("role=list"):
                for number, units in enumerate(load.partitions, 1):
                    with box(f"lab-bar {'over' if units > load.limit else ''}").props("role=listitem") as bar:
                        bar.style(f"--share: {units / top:.2%}")
                        text(f"P{number}", "lab-name")
                        text(figure(units), "lab-units")
                with box("lab-limit").style(f"--share: {load.limit / top:.2%}").props("aria-hidden=true"):
                    text(f"limit {figure(load.limit)}")
            with box("lab-busiest"):
                text("Busiest keys", "muted small")
                for key in load.keys:
                    with box("lab-pair"):
                        text(key_value_label(key.key), tag="code")
                        text(figure(key.units), "bad" if key.units > load.limit else "")
                if not load.keys and any(load.partitions):
                    text("None: each write has a key of its own.", "small")
        draw_note(view.text, view.remedy)


def draw_note(sentence: str, remedy: str) -> None:
    """A statement, and what to do about it."""
    with box("lab-note"):
        text(f"{sentence} ", tag="span")
        text(remedy, "muted", "span")


def draw_shares(costs: Sequence[CostShare], warnings: Sequence[DesignFinding]) -> None:
    """Draw a card with each index's share of the cost beside its share of the queries.

    `costs` has one entry for the table and one for each index. Without indexes nothing is drawn.
    """
    if len(costs) == 1:
        return
    with box("card", "section").props('aria-label="What the indexes cost"'):
        text("What the indexes cost", tag="h2")
        with box("lab-table", "table"):
            draw_headings("", "Write units/s", "Share of cost", "Share of queries")
            for each in costs:
                with box("", "tr"):
                    text(each.index or "The table", tag="th").props("scope=row")
                    text(figure(each.write_units), tag="td")
                    for share in (each.cost_share, each.query_share):
                        with box("", "td"):
                            box("bar", "span").style(f"--filled: {share:.0%}")
                            text(f"{share:.0%}", "lab-percent", "span")
        names = {subject_of(each.table, each.index): each.index or "The table" for each in costs}
        for warning in warnings:
            draw_note(f"{names.get(warning.subject, warning.subject)}: {warning.text}", warning.remedy)


def draw_headings(*headings: str) -> None:
    """The first row of a table."""
    with box("lab-headings", "tr"):
        for heading in headings:
            text(heading, tag="th").props("scope=col")


def draw_break_even(bill: Bill, utilization: float) -> None:
    """Plot the cost of both billing modes against the average use, from 0 to 100% of the peak.

    Provisioned capacity is a flat line, and the cost on demand rises from zero. They cross at `bill.break_even`. The
    plot is a unit square whose y axis points down.
    """
    if not (top := max(bill.on_demand_at_peak, bill.provisioned)):
        return
    flat, peak = bill.provisioned / top, bill.on_demand_at_peak / top
    with box("lab-plot").props("aria-hidden=true"):
        with box("", "svg").props('viewBox="0 0 1 1" preserveAspectRatio=none'):
            box("lab-provisioned", "path").props["d"] = f"M0 {1 - flat:.4f}H1"
            box("lab-on-demand", "path").props["d"] = f"M0 1L1 {1 - peak:.4f}"
        text(dollars(top).removesuffix(".00"), "lab-y").style("--y: 100%")
        text("$0", "lab-y").style("--y: 0%")
        for share in (0, 0.25, 0.5, 0.75, 1):
            text(f"{share:.0%}", "lab-x").style(f"--x: {share:.0%}")
        box("lab-use").style(f"--x: {utilization:.2%}")
        if (point := bill.break_even) and point <= 1:
            with box("lab-point").style(f"--x: {point:.2%}; --y: {flat:.2%}"):
                text(f"{point:.1%}")
    with box("line small lab-legend").props("aria-hidden=true"):
        text("On demand", "lab-on-demand")
        text("Provisioned for the peak", "lab-provisioned")
        text("Your average use", "lab-yours")
