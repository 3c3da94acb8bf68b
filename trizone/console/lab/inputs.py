"""Parses the numbers that users type into the design lab, and formats those that it shows."""

import re
from typing import Final, NamedTuple

_NUMBER: Final = re.compile(r"([0-9]+|[1-9][0-9]{0,2}(,[0-9]{3})+)(\.[0-9]*)?|\.[0-9]+")


class NumberInput(NamedTuple):
    """A field with its bounds."""

    label: str
    low: float
    high: float
    is_whole: bool = False

    def parse(self, text: str) -> float:
        """Return the number in `text`, where commas may only separate thousands. Raises ValueError."""
        if _NUMBER.fullmatch(text := text.strip()):
            value = float(text.replace(",", ""))
            if self.low <= value <= self.high and (value.is_integer() or not self.is_whole):
                return value
        kind = "a whole number" if self.is_whole else "a number"
        raise ValueError(f"{self.label}: enter {kind} from {number_text(self.low)} to {number_text(self.high)}.")


def number_text(value: float, decimals: int = 6) -> str:
    """Such as 1,500 or 0.00013."""
    return f"{value:,.{decimals}f}".rstrip("0").removesuffix(".")


def counted(count: float, noun: str) -> str:
    """Such as "1 unit" or "0.5 units"."""
    return f"{number_text(count, 2)} {noun}{'' if count == 1 else 's'}"


def dollars(amount: float) -> str:
    """Such as $2,463.75."""
    return f"${amount:,.2f}"
