"""The key simulator on one of the user's tables.

This part of the design lab reads a sample of the table once. `LiveResults` then simulates each choice of keys on that
sample, and shows the load on the partitions and how items could be looked up.
"""

import asyncio
from contextlib import suppress

from nicegui import ui

from trizone.console.lab import shop
from trizone.console.lab.inputs import counted
from trizone.console.lab.own_table import KeyChoice, KeyOutcome, TableSample
from trizone.console.lab.pages.charts import draw_headings, draw_load, draw_note
from trizone.console.lab.pages.live import LiveResults
from trizone.console.long_jobs import run_long_job
from trizone.console.pages.widgets import ProblemLine, Redrawn, box, card, choice_field, text
from trizone.console.session import ConsoleSession
from trizone.data_tools.design.usage import figure
from trizone.dynamo.errors import ApiError

_RATE = shop.RATE._replace(label="Writes a second")


async def own_keys_part(session: ConsoleSession) -> None:
    """Draw the part. The page's address may name the table."""

    async def load() -> None:
        async with turn:
            name, summary.text, sample = field.value, "Reading items…", None
            body.clear()
            with problem.catching():
                sample = await run_long_job(lambda: TableSample(session.send, session.details(name).definition))
            summary.text = _summary(sample) if sample else ""
            if sample:
                with body:
                    await _draw_simulator(sample)

    turn, names = asyncio.Lock(), []
    with suppress(ApiError):  # a user who may not list tables can type a name
        names = await asyncio.to_thread(session.table_names)
    named = ui.context.client.request.query_params.get("table") or None
    with box("card"):
        with box("line"):
            options = sorted({*names, named} if named else names)
            field = ui.select(options, label="Table", value=named, new_value_mode="add-unique", on_change=load)
            field.props("outlined dense options-dense")
            summary = text("Choose a table. The lab only reads it.", "muted").props("role=status")
        problem = ProblemLine()
    body = box("stack lab")
    if named:
        # Read the table after the page has been delivered.
        ui.timer(0, load, once=True)


def _summary(sample: TableSample) -> str:
    read = f"{counted(len(sample.items), 'item')} for {figure(sample.units)} RCU"
    return (
        f"Read the whole table: {read}."
        if sample.is_whole
        else f"Sampled {read}. Large item collections weigh too little."
    )


async def _draw_simulator(sample: TableSample) -> None:
    def choice() -> KeyChoice:
        numbers = _RATE.parse(rate.value), int(shop.SHARDS.parse(shards.value))
        return KeyChoice(partition.value, sort.value, *numbers, entity.value, index.value)

    def show(outcome: KeyOutcome) -> None:
        results.show(outcome)

    keys, optional = sample.table.keys, {"": "None"} | {name: name for name in sample.types}
    entities = {"": "All types"} | {name: name for name in sorted(set(sample.entities))}
    live = LiveResults(choice, sample.outcome, show)
    with box("lab-columns"):
        with box("lab-form"):
            with card("Keys and writes"):
                with box("lab-fields"):
                    partition = live.watch(choice_field("Partition key", list(sample.types), keys.hash[0]))
                    sort = live.watch(choice_field("Sort key", optional, "".join(keys.range)))
                    rate = live.number(_RATE, shop.ORDERS_PER_SECOND)
                    entity = live.watch(choice_field("Items to write", entities, ""))
                text("Each of these items is written equally often.", "muted small")
            with card("Remedies"), box("lab-fields"):
                shards = live.number(shop.SHARDS, 1)
                index = live.watch(choice_field("New index on", optional, ""))
        results = Redrawn("stack lab-results", _draw_results)
    await live.refresh()


def _draw_results(outcome: KeyOutcome) -> None:
    """Draw the table's load (the first of `outcome.loads`), the lookups, and the loads of the global indexes."""
    draw_load(outcome.loads[0])
    with box("card", "section").props("aria-label=Lookups"):
        with box("line"):
            text("Lookups", tag="h2")
            lost = outcome.overwritten
            flaw = "keys are not unique" if lost else "keys are missing" if outcome.keyless else ""
            text(flaw or "keys are unique", f"badge {'bad' if flaw else 'good'}")
            text("items for one value, on average", "muted small push")
        if lost:
            draw_note(f"{counted(lost, 'item')} would be overwritten.", "Choose a sort key that tells them apart.")
        if outcome.keyless:
            draw_note(f"{counted(outcome.keyless, 'item')} could not be stored.", "Every item needs the whole key.")
        with box("lab-table lab-lookups", "table"):
            draw_headings("By", "Operation", "Values", "Read", "Returned")
            for each in outcome.lookups:
                with box("", "tr"):
                    text(each.attribute, tag="th").props("scope=row")
                    with box("", "td"):
                        text(each.index_name, "muted small", "span")
                        text(each.operation, f"badge {'warn' if each.operation == 'Scan' else 'good'}", "span")
                    for value in (each.values, each.read, each.returned):
                        text(figure(value), tag="td")
    for load in outcome.loads[1:]:
        draw_load(load)
