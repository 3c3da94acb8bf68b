"""Parses numbers as spreadsheets write them, with groups of digits and a decimal point or comma. Pure."""

import re
from typing import Final

from trizone.formats.rows import Findings

THOUSANDS: Final = {"comma": ".", "dot": ","}
"""The decimal mark for each value of --thousands."""

_SPACES: Final = " '’\xa0\u202f\u2009"
"""The characters that may separate groups of digits, whatever the decimal mark."""


def _number_pattern(mark: str, group: str, lakhs: str = "") -> re.Pattern[str]:
    """Return the pattern for numbers with this decimal mark and group separator.

    It captures the sign, whole part, separator, fraction and exponent. `lakhs` adds India's grouping, as in 1,00,000.
    """
    return re.compile(
        rf"([+-]?)([0-9]*|[1-9][0-9]{{0,2}}([{group}{_SPACES}])(?:[0-9]{{3}}\3)*[0-9]{{3}}{lakhs})"
        rf"(?:[{mark}]([0-9]*))?([eE][+-]?[0-9]+)?"
    )


_FORMS: Final = {
    ".": _number_pattern(mark=".", group=",", lakhs="|[1-9][0-9]?(?:,[0-9]{2})+,[0-9]{3}"),
    ",": _number_pattern(mark=",", group="."),
}
_LENGTH_MAX: Final = 200


def readings(text: str) -> dict[str, str]:
    """Return the numbers that the text may mean, in DynamoDB's notation, by decimal mark.

    For example, "1,250" gives {".": "1250", ",": "1.250"}.
    """
    text = text.strip().replace("−", "-")
    if len(text) > _LENGTH_MAX:
        return {}
    found = {}
    for mark, form in _FORMS.items():
        match = form.fullmatch(text)
        if match and (match[2] or match[4]):  # it has a whole part or a fraction
            whole = re.sub(r"\D", "", match[2])
            fraction = f".{match[4]}" if match[4] else ""
            found[mark] = f"{match[1]}{whole}{fraction}{match[5] or ''}"
    return found


class NumberColumn:
    """A column of numbers. It reads an ambiguous cell, such as 1.250, by --thousands or by other cells, such as 0,5."""

    def __init__(self, name: str, thousands: str, findings: Findings) -> None:
        self._name = name
        self._findings = findings
        self._given = THOUSANDS.get(thousands, "")  # the decimal mark that the user chose
        self._marks: set[str] = set()  # the decimal marks of the unambiguous cells
        self._assumed = False  # whether a cell was read with a decimal point for lack of evidence

    def learn(self, text: str) -> None:
        """Record the decimal mark of a sample cell, if it is unambiguous. Call this before the first `read`."""
        if text.isdigit():
            return
        found = readings(text)
        if len(found) == 1:
            self._marks |= found.keys()

    def read(self, line: int, text: str) -> str:
        """Convert a cell to DynamoDB's notation, without validating it. Raises ValueError if its mark is unclear."""
        if text.isdigit():
            return text
        found = readings(text)
        if not found:
            return text
        if self._given:
            if self._given not in found:
                raise ValueError(f"{text!r} in {self._name!r} does not fit --thousands")
            return found[self._given]
        if len(found) == 1 and not (self._assumed and "," in found):
            # Only one mark fits this cell, and it does not contradict a decimal point that was assumed earlier.
            self._marks |= found.keys()
        elif len(set(found.values())) == 1 and len(found) > 1:
            pass  # both marks give the same number
        elif len(found) > 1 and len(self._marks) == 1:
            # The cell is ambiguous, but the column's other cells agree on a mark.
            (mark,) = self._marks
            return found[mark]
        elif "," in text or self._marks:
            raise ValueError(
                f"The decimal mark of {text!r} in {self._name!r} is unclear; add --thousands comma for numbers like "
                "1,234.5, or --thousands dot for 1.234,5"
            )
        else:
            # A cell such as 1.250, with no evidence from other cells: assume a decimal point, and warn.
            self._assumed = True
            advice = f"is read with a decimal point; if it means {found[',']}, add --thousands dot"
            self._findings.note(f"thousands {self._name}", line, f"{text.strip()} in {self._name!r} {advice}")
        return next(iter(found.values()))  # of two readings, the first has the decimal point
