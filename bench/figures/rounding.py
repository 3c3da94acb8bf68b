"""Turns the values of all rounds into a table's cell, rounded against Trizone. Pure."""

import statistics
from collections.abc import Sequence
from decimal import ROUND_CEILING, ROUND_FLOOR, Decimal
from enum import Enum

DIGITS = 2
ABSENT = "–"


class Better(Enum):
    """Which values speak for Trizone. Rounding goes the other way."""

    HIGHER = ROUND_FLOOR
    LOWER = ROUND_CEILING


def rounded(value: float, better: Better) -> str:
    """Return two significant digits: a rate of 0.999 is 0.99, and a cost of 101 is 110."""
    if not value:
        return "0"
    exact = Decimal(f"{value:.12g}")  # without the noise of binary fractions
    result = exact.quantize(_last_digit(exact), better.value)
    return f"{result.quantize(_last_digit(result)):,f}"  # 9.99 has become 10.0, with a third digit


def _last_digit(number: Decimal) -> Decimal:
    return Decimal(1).scaleb(number.adjusted() - DIGITS + 1)


def median_cell(values: Sequence[float], better: Better) -> str:
    """Return only the median."""
    return rounded(statistics.median(values), better)


def cell(values: Sequence[float], better: Better) -> str:
    """Return the median, and the lowest and highest value if there are several."""
    if not values:
        return ABSENT
    median = median_cell(values, better)
    if len(values) == 1:
        return median
    return f"{median} ({rounded(min(values), better)} to {rounded(max(values), better)})"


def ratios(ours: Sequence[float], theirs: Sequence[float]) -> list[float]:
    """Divide the rates of each round. A server that lacks the operation has the rate 0, and gives no ratio."""
    return [own / other for own, other in zip(ours, theirs, strict=True) if other]
