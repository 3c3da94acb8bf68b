"""Explains to the operator why auto-admin has no leader. Pure.

Auto-admin's members form a Raft group. Each describes itself in a `MemberInfo`, whose `group` is empty until it has
joined one. A member that loses its disk returns with a new `replica` id, so it answers but is no longer a voter.
"""

from collections.abc import Mapping, Sequence

from trizone.autoadmin.consensus.founding import MemberInfo
from trizone.autoadmin.consensus.member_poll import MemberPoll
from trizone.cluster.clients.accepted_loss import COMMAND


def why_no_leader(own: MemberInfo, others: Mapping[str, MemberInfo | None], awaited: Sequence[str]) -> str:
    """The cause and the remedy. `others` has the recent answer of each other member by address, or None.

    `awaited` are the addresses of the members for which this one waits (`trizone/replication/partners.py`).
    """
    poll = MemberPoll(own, others)
    if absent := ", ".join(address for address in awaited if address in poll.silent):
        cause = f"this member waits for {absent}, which may alone have acknowledged changes. Start that member."
        return f"{cause} If that is impossible, `{COMMAND}` accepts the loss." if poll.can_elect else cause
    if silent := ", ".join(poll.silent):
        if own.group and poll.can_elect:
            return f"no answer from {silent}, for which another member may wait. Start it, or see `trizone status`."
        need = "An election needs a majority of the voters" if own.group else "Founding a group needs all members"
        return f"no answer from {silent}. {need}: start them, or check `peers`, the network and their CPU."
    if not poll.can_elect:
        return (
            "a majority of the members lost their state. Bring a lost disk back, or stop all members, move the folder "
            "`state` out of the data directory of every member, and start them again. If storage nodes are lost too, "
            "run `trizone cluster recover` instead (see `trizone manual disasters`)."
        )
    return "all members answer, but no election succeeds. Check their logs for full or slow disks, or too little CPU."
