"""Says when races happen on AWS, and how to fix them. Pure."""

from __future__ import annotations

from typing import Final

from trizone.testing.check.finding_kind import GUARD, UNIQUE, FindingAdvice

_OVERLAP: Final = "Calls overlap whenever two workers or Lambda instances run, as after a double click or a retry."
RACE_ADVICE: Final = {
    "race": FindingAdvice(_OVERLAP, GUARD),
    "check-then-write": FindingAdvice(
        _OVERLAP, f"Make the check a condition of the write, and send all writes as one transaction. {UNIQUE}"
    ),
    "deleted-item": FindingAdvice(
        "PutItem and UpdateItem create an item that another client has just deleted.",
        "Update only the attributes that change, with the condition attribute_exists on the key.",
    ),
    "failed-write": FindingAdvice(
        "Any request can be throttled or time out, and a process can end between two requests.",
        "Send both writes as one transaction.",
    ),
}
