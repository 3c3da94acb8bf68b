"""The lines that end a run on the test server, for Python's runners and `trizone run` alike."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from trizone.toolkit.terminal.text import counted, printable

NO_REQUESTS: Final = "no request reached Trizone."
REFUSALS_MAX: Final = 10
LENIENT_SUITE: Final = "--trizone-lenient (for trizone run, --lenient)"
LENIENT_PROGRAM: Final = "--lenient"


def count_line(requests: int, advice: str, *, is_required: bool) -> str:
    """Return the line with the number of requests. Without any, it gives the advice, as an error if one is required."""
    if requests:
        return f"Trizone served {counted(requests, 'request')}."
    return f"{'Error' if is_required else 'Warning'}: {NO_REQUESTS} {advice}"


def refusal_lines(refused: Sequence[str]) -> list[str]:
    """Return a list of the distinct invalid requests. Those for a new table come first, as all its tests fail."""
    distinct = sorted(dict.fromkeys(refused), key=lambda each: not each.startswith("CreateTable"))
    lines = [f"  {printable(each)}" for each in distinct[:REFUSALS_MAX]]
    if len(distinct) > REFUSALS_MAX:
        lines.append(f"  and {len(distinct) - REFUSALS_MAX} more")
    return ["Trizone refused these requests as invalid, which may be why the run failed:", *lines] if lines else []


def definition_lines(definitions: Collection[str], option: str, *, are_repaired: bool, has_failed: bool) -> list[str]:
    """Return a warning for each repaired table definition, or after a failure those that this option would repair."""
    lines = [printable(each) for each in definitions]
    if are_repaired:
        return [f"Warning: repaired a definition that DynamoDB refuses: {each}" for each in lines]
    if not (lines and has_failed):
        return []
    heading = f"moto accepts these table definitions, but DynamoDB does not. Correct them, or add {option}:"
    return [heading, *(f"  {each}" for each in lines)]
