"""Writes the audit line of a request that a router has answered."""

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring.audit import OK, AdminChange, AuditLog, AuditRecord
from trizone.cluster.runtime.clock import Clock

if TYPE_CHECKING:
    from trizone.router.core.principal import Principal

_CLAIMED_KEY: Final = re.compile(rb"Credential=([^/ ]{1,32})/[0-9]{8}/")
"""Too short for a secret of 40 characters, which a client may send in place of its key by mistake."""


class RequestAudit:
    """Adds HTTP requests to an audit `log`. `is_encrypted` tells whether the cluster has a key service."""

    def __init__(self, clock: Clock, *, is_encrypted: bool = False) -> None:
        self.log = AuditLog()
        self.is_encrypted = is_encrypted
        self._clock = clock

    def add(
        self,
        change: Callable[[], AdminChange],
        received: HttpRequest,
        caller: Principal | None,
        status: int,
        error: str,
        cause: HttpRequest | None = None,
    ) -> None:
        """Log a request's outcome. `error` is the error's type or "". `cause` is the request on whose behalf it ran.

        A server error counts as a change, because that may have been made.
        """
        sent = cause or received

        def describe() -> AuditRecord:
            # If no signature was verified, the line shows the access key that the header claims.
            found = _CLAIMED_KEY.search(sent.headers.get(b"authorization", b""))
            claimed = found[1].decode("latin-1") if found else ""
            return AuditRecord(
                time=self._clock.wall(),
                **change()._asdict(),
                outcome=error or OK,
                user=caller.user if caller else "",
                access_key=(caller.access_key if caller else "") or claimed,
                address=sent.address,
                request_id=received.request_id,
                via=cause.request_id if cause else "",
            )

        # `is_refused` marks a request that was shed for overload. If it failed, it has changed nothing.
        if 400 <= status < 500 or (received.is_refused and error):  # an admin route serves even a shed request
            self.log.add_refusal(self._clock.boottime(), describe, is_verified=bool(caller and caller.user))
        else:
            self.log.add_change(describe())
