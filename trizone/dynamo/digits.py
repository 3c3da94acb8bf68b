"""Reads whole numbers from outside. `int` refuses more than 4,300 digits, and counts leading zeros among them."""

from typing import Final

DIGITS_MAX: Final = 20
"""Enough for every number of 64 bits."""


def saturated(text: str) -> int:
    """Convert decimal digits with an optional sign. Beyond `DIGITS_MAX` digits, the magnitude is `10**DIGITS_MAX`."""
    digits = text.lstrip("+-").lstrip("0")
    magnitude = int(digits or "0") if len(digits) <= DIGITS_MAX else 10**DIGITS_MAX
    return -magnitude if text.startswith("-") else magnitude
