"""Operations that clients ask for and Trizone does not have."""

from __future__ import annotations

import logging
import re
from typing import Final

UNKNOWN_MAX: Final = 32
"""How many names outside the API model get a log line and a metric label. Clients choose them, so they need a bound."""

_TARGET = re.compile(rb"DynamoDB(?:Streams)?_20120810\.([A-Za-z][A-Za-z0-9]{0,63})")
_log = logging.getLogger(__name__)


class UnsupportedOperations:
    """Logs each operation once, and gives the name to count it under."""

    def __init__(self) -> None:
        self._logged: set[str] = set()
        self._unknown: set[str] = set()

    def not_built(self, operation: str) -> str:
        """For an operation of the API model."""
        if operation not in self._logged:
            self._logged.add(operation)
            _log.warning(
                "a client called %s, which Trizone does not support; see docs/using/compatibility.md", operation
            )
        return operation

    def unknown(self, target: bytes) -> str:
        """For an X-Amz-Target outside the model, perhaps of a newer SDK; "" if it is malformed or one too many."""
        found = _TARGET.fullmatch(target)
        name = found[1].decode() if found else ""
        if name and len(self._unknown) < UNKNOWN_MAX:
            self._unknown.add(name)
        return self.not_built(name) if name in self._unknown else ""
