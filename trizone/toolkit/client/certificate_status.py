"""Describes the certificates whose renewal is due, for the status. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from trizone.cluster.clients.survey import Survey
from trizone.cluster.security.expiry import describe_expiry
from trizone.cluster.wire import admin_pb2, node_pb2
from trizone.cluster.wire.common_pb2 import ExpiringCertificate

PROCESSES_NAMED: Final = 3


class CertificateWarning(msgspec.Struct, frozen=True, order=True):
    """A certificate that a process uses, and that is near or past its end. `expires` is a Unix time."""

    expires: float
    has_expired: bool
    use: str
    process: str
    file: str


def certificate_warnings(
    survey: Survey, answers: Iterable[node_pb2.Report | admin_pb2.StatusReply]
) -> tuple[CertificateWarning, ...]:
    """Return the certificates of the processes and of the command that asked them, the earliest end first."""
    reported = [each for answer in answers for each in answer.expiring_certificates]
    reported += map(ExpiringCertificate.FromString, survey.expiring_certificates)
    found = {CertificateWarning(each.expires, each.has_expired, each.use, each.process, each.file) for each in reported}
    return tuple(sorted(found))


def describe_certificates(warnings: Sequence[CertificateWarning]) -> Iterator[str]:
    """Yield one line for each use, with the earliest end, because certificates are usually issued together."""
    for use in dict.fromkeys(each.use for each in warnings):
        first, *later = (each for each in warnings if each.use == use)
        end = describe_expiry(first.expires, has_expired=first.has_expired)
        others = sorted({each.process for each in later} - {first.process})
        names = ", ".join(others[:PROCESSES_NAMED])
        if unnamed := others[PROCESSES_NAMED:]:
            names += f" and {len(unnamed)} more"
        also = f" Renewal is also due on {names}." if others else ""
        yield f"The {use} certificate of {first.process} ({first.file}) {end}.{also} See trizone certs renew."
