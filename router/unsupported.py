"""Operations that clients ask for and Trizone does not have."""

import logging
import re
from typing import Final

UNKNOWN_MAX: Final = 32
"""How many names outside the API model get a log line and a metric label. Clients choose them, so they need a bound."""

_NAME = re.compile("[A-Za-z][A-Za-z0-9]{0,63}")
_log = logging.getLogger(__name__)


class UnsupportedOperations:
    """Logs each operation once, and gives the name to count it under."""

    def __init__(self) -> None:
        self._logged: set[str] = set()
        self._unknown: set[str] = set()

    def not_built(self, operation: str) -> str:
        """Log the first call of an operation that is not implemented, and return its name."""
        if operation not in self._logged:
            self._logged.add(operation)
            _log.warning(
                "a client called %s, which Trizone does not support; see `trizone manual compatibility`", operation
            )
        return operation

    def unknown(self, prefix: str, name: str) -> str:
        """Log an operation that AWS's service model lacks, perhaps of a newer SDK, and return its name for metrics.

        Return "" without logging if the name is malformed, or if `UNKNOWN_MAX` others have been seen.
        """
        if _NAME.fullmatch(name) and len(self._unknown) < UNKNOWN_MAX:
            self._unknown.add(prefix + name)
        return self.not_built(prefix + name) if prefix + name in self._unknown else ""
