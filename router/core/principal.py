"""Describes who sent a request, and under which circumstances, for its authorization in `router/access/`."""

from collections.abc import Set as AbstractSet
from datetime import UTC, datetime

import msgspec

from trizone.cluster.security.credentials import Account


class ConditionContext(msgspec.Struct, frozen=True):
    """Request metadata for policy conditions: the client's address, the use of HTTPS, and the Unix time."""

    address: str
    secure: bool
    now: float

    def context(self, region: str, wanted: AbstractSet[str]) -> dict[str, tuple[str, ...]]:
        """Return the metadata as IAM condition keys. The time is included only if its keys are among the `wanted`."""
        known: dict[str, tuple[str, ...]] = {
            "aws:securetransport": ("true" if self.secure else "false",),
            "aws:requestedregion": (region,),
        }
        if "aws:epochtime" in wanted:
            known["aws:epochtime"] = (str(int(self.now)),)
        if "aws:currenttime" in wanted:
            known["aws:currenttime"] = (datetime.fromtimestamp(int(self.now), UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),)
        if self.address:
            known["aws:sourceip"] = (self.address,)
        return known


class Principal(msgspec.Struct, frozen=True):
    """The sender of a request. `account` is None if authentication failed, which only auth mode `warn` allows."""

    access_key: str
    account: Account | None
    metadata: ConditionContext

    @property
    def user(self) -> str:
        """The user's name, or "" if authentication failed."""
        return self.account.name if self.account else ""
