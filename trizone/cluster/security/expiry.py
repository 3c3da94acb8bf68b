"""Says when a certificate expires, and from when on its renewal is due. Pure."""

from datetime import UTC, datetime
from typing import Final, Literal, NamedTuple

from trizone.cluster.wire.common_pb2 import ExpiringCertificate

AUTHORITY: Final = "authority"
WARNING_SHARE: Final = 0.1
"""The last part of a lifetime, in which renewal is due. Automatic renewal usually comes before, with a third left."""
WARNING_MAX_S: Final = 90 * 86_400


class CertificateLifetime(NamedTuple):
    """One certificate in a file, with its Unix times. `use` is a role, `AUTHORITY`, "https" or "dax"."""

    use: str
    file: str
    serial: str
    starts: float
    expires: float

    @property
    def due(self) -> float:
        """The time at which the warnings begin."""
        return self.expires - min((self.expires - self.starts) * WARNING_SHARE, WARNING_MAX_S)

    def state(self, now: float) -> Literal["not yet valid", "ok", "expiring", "expired"]:
        """Return the part of the lifetime in which `now` lies."""
        if now < self.starts:
            return "not yet valid"
        if now > self.expires:
            return "expired"
        return "expiring" if now >= self.due else "ok"

    def report(self, process: str, now: float) -> ExpiringCertificate:
        """Return the message that tells the status about this certificate."""
        return ExpiringCertificate(
            process=process, use=self.use, file=self.file, expires=self.expires, has_expired=now > self.expires
        )


def shown_time(seconds: float) -> str:
    """Return a Unix time as a date, to the minute."""
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M} UTC"


def describe_expiry(expires: float, *, has_expired: bool) -> str:
    """Return the end of a sentence about a certificate, such as "expires at 2030-01-31 12:00 UTC"."""
    return f"{'expired' if has_expired else 'expires'} at {shown_time(expires)}"
