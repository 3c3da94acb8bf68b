"""Prints the batches, output and errors of a handler for `trizone trigger run`, with control characters escaped."""

import time
from collections.abc import Callable, Iterable
from functools import partial
from itertools import count
from typing import Final

import orjson

from trizone.dynamo.triggers.batches import Record, RecordBatch
from trizone.dynamo.triggers.failures import RETRIES_EXHAUSTED, Failure
from trizone.testing.handlers.failure import HandlerError
from trizone.toolkit.terminal.text import counted, printable

RECORDS_SHOWN: Final = 5
TEXT_MAX: Final = 300
"""The most characters that are shown of a record's key or a handler's result."""
DETAILS_MAX: Final = 100


class Display:
    """The `HandlerObserver` of one handler. `closed` is called if nobody reads the output any more.

    A `label` starts every line.
    """

    def __init__(
        self, closed: Callable[[], None], label: str = "", *, events: bool = False, quiet: bool = False
    ) -> None:
        self._closed = closed
        self._events = events
        self._quiet = quiet
        self._prefix = f"[{label}] " if label else ""
        self._numbers = count(1)
        self._load_error = ""
        self._error = ""

    def say(self, text: str, details: Iterable[str] = ()) -> None:
        """Print a line with the time, followed by the indented details."""
        self._print([f"{time.strftime('%H:%M:%S')} {text}", *(f"    {each}" for each in details)])

    def reloading(self) -> None:
        """Announce that the code is loaded again."""
        self._load_error = self._error = ""
        self.say("The code has changed, and is loaded again.")

    def output(self, lines: list[str]) -> None:
        """Print the handler's output. Lambda's runtimes separate the lines of one message with carriage returns."""
        self._print(f"  | {part}" for line in lines for part in line.rstrip("\r").split("\r"))

    def not_loaded(self, error: HandlerError) -> None:
        """Print why the handler cannot be loaded, unless that was just printed."""
        if str(error) != self._load_error:
            self._load_error = str(error)
            self.say(f"The handler cannot be loaded, so records wait: {error}", error.details[-DETAILS_MAX:])

    def calling(self, batch: RecordBatch) -> Callable[[bytes | HandlerError, float], None]:
        """Announce a batch, and return the function that prints its result."""
        self._load_error = ""
        name = f"Batch {next(self._numbers)}"
        records = batch.records
        if not self._quiet:
            if self._events:
                details = [batch.event().decode()]
            else:
                details = [_summary(record) for record in records[:RECORDS_SHOWN]]
                if len(records) > RECORDS_SHOWN:
                    details.append(f"and {len(records) - RECORDS_SHOWN} more")
            what = counted(len(records), "record") if records else "the end of a window"
            self.say(f"{name}: {what} of {batch.mapping.table_name}", details)
        return partial(self._ended, name)

    def dropped(self, failure: Failure) -> None:
        """Announce that the mapping has given up records."""
        why = f"after {counted(failure.attempts, 'call')}" if failure.condition == RETRIES_EXHAUSTED else "as too old"
        what = f"Dropped {counted(failure.size, 'record')} {why}" if failure.size else failure.error
        self.say(f"{what}; see trizone trigger failures.")

    def _ended(self, name: str, result: bytes | HandlerError, seconds: float) -> None:
        """Print the result or the error of the batch `name`."""
        took = f"{seconds * 1000:,.0f} ms"
        if isinstance(result, HandlerError):  # retries do not repeat the trace
            before = self._error
            self._error = repr((str(result), result.details))
            details = result.details[-DETAILS_MAX:] if self._error != before else ()
            self.say(f"{name} failed after {took}: {result}", details)
        elif not self._quiet:
            text = result.decode(errors="replace").strip()
            self.say(f"{name} returned after {took}" + ("" if text in ("", "null") else f": {_cut(text)}"))

    def _print(self, lines: Iterable[str]) -> None:
        text = "\n".join(printable(self._prefix + line.expandtabs(4).replace("\xa0", " ")) for line in lines)
        try:
            try:
                print(text, flush=True)
            except UnicodeEncodeError:
                print(text.encode("ascii", "backslashreplace").decode(), flush=True)
        except OSError:
            self._closed()


def _summary(record: Record) -> str:
    """Summarise a record, such as "INSERT id=7"."""
    shown = orjson.loads(memoryview(record.json))
    key = (f"{name}={value}" for name, typed in shown["dynamodb"]["Keys"].items() for value in typed.values())
    return _cut(" ".join((shown["eventName"], *key)))


def _cut(text: str) -> str:
    return text if len(text) <= TEXT_MAX else f"{text[:TEXT_MAX]}..."
