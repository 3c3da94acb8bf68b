"""Logs the refusals that a process makes or gets, and keeps the recent ones for the status."""

import logging
from dataclasses import dataclass
from typing import Final

from trizone.cluster.identity.rules import RefusalCause
from trizone.cluster.net.transport import CallRefusedError
from trizone.cluster.runtime.clock import Clock

LASTING_S: Final = 5.0
"""A refusal that ends sooner is part of an ordinary change of addresses, and no cause for a warning."""
SHOWN_S: Final = 6.0
"""How long a refusal is kept after its last repetition."""
CLONE_SHOWN_S: Final = 60.0
"""The same for a clone, which stops and so does not try again."""
KEPT_MAX: Final = 32

_log = logging.getLogger(__name__)


@dataclass
class _Repeated:
    first_at: float
    kept_until: float = 0.0
    is_shown: bool = False


class Refusals:
    """The recent refusals, by text. Callers retry, so each is logged when it begins and once more if it lasts."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._seen: dict[str, _Repeated] = {}

    def add(self, error: CallRefusedError) -> None:
        """Record one refusal."""
        now, text, is_clone = self._clock.boottime(), str(error), error.cause == RefusalCause.CLONE
        self._seen = {text: seen for text, seen in self._seen.items() if seen.kept_until > now}
        if text not in self._seen:
            if len(self._seen) >= KEPT_MAX:
                return
            self._seen[text] = _Repeated(now)
            if not is_clone:
                _log.info("%s", text)
        seen = self._seen[text]
        seen.kept_until = now + (CLONE_SHOWN_S if is_clone else SHOWN_S)
        if error.cause == RefusalCause.PREDECESSOR:  # every rebuild under a former name begins so
            return
        if not seen.is_shown and (is_clone or now - seen.first_at >= LASTING_S):
            seen.is_shown = True
            _log.warning("%s", text)

    def shown(self) -> list[str]:
        """Return the texts that an operator should see now."""
        now = self._clock.boottime()
        return [text for text, seen in self._seen.items() if seen.is_shown and seen.kept_until > now]
