"""Which writes a leader accepts while its node, or a follower's, is short of space."""

from collections.abc import Callable

from trizone.cluster import ledger
from trizone.cluster.requests.kinds import kind_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Table
from trizone.replication.membership import Membership
from trizone.storagenode.state.writes.evaluation import Changed
from trizone.storagenode.state.writes.results import Write


def grows_data(request: storage_pb2.Request, schema: Table | None) -> bool:
    """Return whether a write counts as adding data, and so is refused while space is short.

    Deletes do not, and neither does what completes a transaction. That includes all writes to the *ledger*, the
    internal table that records the outcomes of transactions: without its row there, items would stay locked.
    """
    kind = kind_of(request)
    return not kind.needs_no_space(getattr(request, kind.field)) and (
        schema is None or schema.internal != ledger.PURPOSE
    )


def enlarges(write: Write, *, adds_rows: bool) -> bool:
    """Return whether an evaluated write makes its store larger. With `adds_rows`, any does unless its item shrinks."""
    if not isinstance(write.outcome, Changed) or write.outcome.body is None:
        return False
    growth = write.growth or write.new_size - write.old.size  # the first includes local indexes
    return growth >= 0 if adds_rows else growth > 0


def quorum_has_room(membership: Membership, has_room: Callable[[int], bool]) -> bool:
    """Return whether the replicas with room are a majority: of both sets of voters during a membership change."""
    return all(2 * sum(map(has_room, voters)) > len(voters) for voters in membership.sets() if voters)
