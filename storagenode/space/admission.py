"""Which writes a leader accepts while its node, or a follower's, is short of space."""

from __future__ import annotations

from collections.abc import Callable

from trizone.cluster import ledger
from trizone.cluster.requests.kinds import kind_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Table
from trizone.replication.membership import Membership


def grows_data(request: storage_pb2.Request, schema: Table | None) -> bool:
    """Return whether a write counts as adding data, and so is refused while space is short.

    Deletes do not, and neither does what completes a transaction. That includes all writes to the *ledger*, the
    internal table that records the outcomes of transactions: without its row there, items would stay locked.
    """
    kind = kind_of(request)
    return not kind.needs_no_space(getattr(request, kind.field)) and (
        schema is None or schema.internal != ledger.PURPOSE
    )


def quorum_has_room(membership: Membership, has_room: Callable[[int], bool]) -> bool:
    """Return whether the replicas with room are a majority: of both sets of voters during a membership change."""
    return all(2 * sum(map(has_room, voters)) > len(voters) for voters in membership.sets() if voters)
