"""Draws the design lab's sharded counter, which shows how spreading a hot key changes its writes and reads.

After each change of a field, `LiveResults` calls `choice`, runs `counter_outcome` in a thread, and calls `show`.
"""

from trizone.console.lab.counter import LIKES, CounterChoice, CounterOutcome, counter_outcome
from trizone.console.lab.inputs import counted
from trizone.console.lab.pages.charts import draw_load
from trizone.console.lab.pages.export import DesignExport
from trizone.console.lab.pages.live import LiveResults
from trizone.console.lab.shop import SHARDS
from trizone.console.pages.widgets import Redrawn, box, card, text
from trizone.console.session import ConsoleSession


async def counter_part(session: ConsoleSession) -> None:
    """Draw the form and its first results."""

    def choice() -> CounterChoice:
        return CounterChoice(int(SHARDS.parse(shards.value)), int(LIKES.parse(rate.value)))

    def show(outcome: CounterOutcome) -> None:
        results.show(outcome)

    live = LiveResults(choice, counter_outcome, show)
    with box("lab-columns"):
        with box("lab-form"):
            with card("A popular post"):
                text("Every like updates one counter. With shards, each like picks one of several at random. Try 4.")
                with box("lab-fields"):
                    shards, rate = live.number(SHARDS, CounterChoice.shards), live.number(LIKES, CounterChoice.rate)
                text("A hash places each key, so two shards may share a partition.", "muted small")
            DesignExport(session, "posts", lambda name: choice().document(name))
        results = Redrawn("stack lab-results", _draw_results)
    await live.refresh()


def _draw_results(outcome: CounterOutcome) -> None:
    draw_load(outcome.load)
    with card("Reading the total"):
        with box("lab-shards"):
            for key, likes in outcome.likes.items():
                with box(""):
                    text(key, "muted", "code")
                    text(f"{likes:,}", "figure")
        cost = f"{counted(outcome.requests, 'read')} and {counted(outcome.read_units, 'read unit')}"
        text(f"Counting the {sum(outcome.likes.values()):,} likes takes {cost}.")
