"""Answers and describes what the rules of several kinds ask about a trial. Pure."""

from __future__ import annotations

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.model import Exchange, Values


def request_text(exchange: Exchange) -> str:
    """Name a request in a sentence."""
    return f"the {exchange.operation} on {exchange.table}"


def change_text(first: Values, second: Values) -> str:
    """Describe one difference between two versions of an item."""
    path = min((each for each in first.keys() & second.keys() if first[each] != second[each]), default="")
    return f"{path} became {first[path]} and then {second[path]}" if path else "the item changed again"


def has_noticed(case: Case, write: Exchange) -> bool:
    """Return whether the caller has learnt of a failed write from the call, and not by reading the data."""
    if not case.endings():
        return case.has_failed and not case.later(write)
    has_read_back = any(not each.writes for each in rest_after(case.run, write))
    return case.has_other_result and not (has_read_back and case.has_only_other_numbers())
