"""What travels beside each call and each opening of a stream: whom it is for, and who sends it. Pure.

`cluster/identity/` fills in envelopes and checks them.
"""

from typing import Final

import msgspec


class Introduction(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a process says about itself. docs/developing/decisions/0037-identity.md defines the terms."""

    role: str
    name: str
    cluster_id: str
    region: str = ""
    fork: str = ""
    launch: str = ""
    """Names one start of `trizone up`; empty for a process that something else has started."""
    history: str = ""
    """Empty until its catalog has had a table."""
    node: int = 0
    member: int = 0
    """The id of a member of auto-admin."""
    run: int = 0
    address: str = ""
    auto_admins: tuple[str, ...] = ()
    """The addresses in its settings."""
    leader_run: int = 0
    """The run of the last leader of auto-admin that it has heard of. It is never stored, so no copy inherits it."""
    hears_leader: bool = False
    required_level: int = 0
    """Of its catalog. Release 0.7.0 does not say."""

    def __str__(self) -> str:
        role = _ROLE_NAMES.get(self.role, self.role)
        named = f"{role} {self.name}" if self.name and self.name != role else role
        return f"{named} at {self.address}" if self.address else named


_ROLE_NAMES: Final = {"storagenode": "storage node", "autoadmin": "auto-admin"}


class Envelope(msgspec.Struct, frozen=True, omit_defaults=True):
    """The method names the receiver's role. `node` or `region` narrow that down. A command needs no `sender`."""

    node: int = 0
    region: str = ""
    sender: Introduction | None = None
    must_be_checked: bool = False
    """Whether a receiver that is too old to read envelopes must not serve the call."""
    lost_members: tuple[int, ...] = ()
    """The members of auto-admin that a recovery has given up. They must not serve the call."""
    recovered: int = 0
    """With those: the catalog's epoch of the last takeover that the caller knows."""
    is_bulk: bool = False
    """Whether it carries large messages. All calls on a connection share one queue, so these get another connection."""


ANY_PEER: Final = Envelope()
