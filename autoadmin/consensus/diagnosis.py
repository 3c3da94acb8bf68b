"""Explains to the operator why auto-admin has no leader. Pure.

Auto-admin's members form a Raft group. Each describes itself in a `MemberInfo`, whose `group` is empty until it has
joined one. A member that loses its disk returns with a new `replica` id, so it answers but is no longer a voter.
"""

from collections.abc import Mapping

from trizone.autoadmin.consensus.founding import MemberInfo
from trizone.autoadmin.consensus.member_poll import MemberPoll


def why_no_leader(own: MemberInfo, others: Mapping[str, MemberInfo | None]) -> str:
    """The cause and the remedy. `others` has the recent answer of each other member by address, or None."""
    poll = MemberPoll(own, others)
    if silent := ", ".join(poll.silent):
        need = "An election needs a majority of the voters" if own.group else "Founding a group needs all members"
        return f"no answer from {silent}. {need}: start them, or check `peers`, the network and their CPU."
    if not poll.can_elect:
        return (
            "a majority of the members lost their state. Bring a lost disk back, or stop all members, move the folder "
            "`state` out of the data directory of every member, and start them again. If storage nodes are lost too, "
            "run `trizone cluster recover` instead (see `trizone manual disasters`)."
        )
    return "all members answer, but no election succeeds. Check their logs for full or slow disks, or too little CPU."
