"""Refuses a call whose envelope does not fit its receiver, and words every refusal. Pure.

A refusal's text names both processes and the remedy, so that each of them can log and show it unchanged.
"""

from collections.abc import Callable
from enum import StrEnum
from operator import attrgetter

from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.transport import CallRefusedError
from trizone.cluster.security.access import REGIONS, server_role


class RefusalCause(StrEnum):
    """Why a call is refused. The values travel between processes."""

    WRONG_PEER = "wrong-peer"
    PREDECESSOR = "predecessor"
    OTHER_CLUSTER = "other-cluster"
    OTHER_HISTORY = "other-history"
    COPY = "copy"
    CLONE = "clone"
    REPLACED = "replaced"
    TOO_OLD = "too-old"
    LOST = "lost"


_CLUSTER = attrgetter("cluster_id", "fork", "launch", "history")
_FORK = "stop it and run `trizone cluster fork`"
REMEDIES = {
    RefusalCause.WRONG_PEER: (
        "The caller looks the name up again. If the process that it wants has been replaced, this ends with the "
        "rebuild. Otherwise start that process, or correct its address."
    ),
    RefusalCause.PREDECESSOR: "This ends when that node's replicas are rebuilt.",
    RefusalCause.OTHER_CLUSTER: "Give each process its own cluster's settings, and start the nodes that are missing.",
    RefusalCause.OTHER_HISTORY: (
        "One of the two was founded on empty volumes, and neither changes the other. Mount the right volumes, or empty "
        "those of the unwanted history, and restart all processes."
    ),
    RefusalCause.COPY: (
        f"If the caller's cluster is a copy, {_FORK}. Otherwise give all processes of the cluster the same "
        "auto_admins, and list its replicators in the other regions' peers."
    ),
    RefusalCause.CLONE: (
        "To move the process, stop the running one first. To add one, start it on an empty data directory. "
        f"If the whole cluster is a copy, {_FORK}."
    ),
    RefusalCause.REPLACED: "Leave the caller stopped, or start it on an empty data directory and under another name.",
    RefusalCause.LOST: "The caller sets its data aside, and joins as a new process at its next start.",
    RefusalCause.TOO_OLD: f"Upgrade it. If its cluster is a copy, {_FORK}.",
}


def refusal(cause: RefusalCause, own: object, caller: object, finding: str) -> CallRefusedError:
    """Return the error with which the process `own` refuses `caller`."""
    return CallRefusedError(cause, f"{own} refuses {caller or 'a caller'}: {finding}. {REMEDIES[cause]}")


def lost_refusal(own: object, lost: object) -> CallRefusedError:
    """Return the error with which `own` refuses a process that a recovery has given up."""
    finding = "a recovery has given it up as lost, and the cluster has gone on without its data"
    return refusal(RefusalCause.LOST, own, lost, finding)


def check_envelope(own: Introduction, method: str, envelope: Envelope, name_of: Callable[[int], str]) -> None:
    """Raise CallRefusedError unless the call is for this process, and from its cluster.

    `name_of` returns a node's name, or "" if it is unknown.
    """
    sender = envelope.sender
    if sender is not None and method.startswith(REGIONS):
        _check_fork(own, sender)
    elif sender is not None:
        check_cluster(own, sender)
    if server_role(method) not in (None, own.role):
        raise refusal(RefusalCause.WRONG_PEER, own, sender, f"its call is for the service {server_role(method)}")
    if envelope.node not in (0, own.node):
        name = name_of(envelope.node)
        cause = RefusalCause.PREDECESSOR if name and name == own.name else RefusalCause.WRONG_PEER
        meant = f"{name} (id {envelope.node})" if name else envelope.node
        raise refusal(cause, own, sender, f"its call is for node {meant}")
    if envelope.region not in ("", own.region):
        finding = f"its call is for region {envelope.region}, not for {own.region}"
        raise refusal(RefusalCause.WRONG_PEER, own, sender, finding)


def check_cluster(own: Introduction, sender: Introduction) -> None:
    """Raise CallRefusedError if the two name different clusters. An empty history or launch fits any."""
    if _CLUSTER(sender) == _CLUSTER(own):
        return
    if sender.cluster_id != own.cluster_id:
        finding = f"it is of cluster {sender.cluster_id}, not of {own.cluster_id}"
        raise refusal(RefusalCause.OTHER_CLUSTER, own, sender, finding)
    _check_fork(own, sender)
    if _differ(own.launch, sender.launch):
        raise refusal(RefusalCause.OTHER_CLUSTER, own, sender, "another `trizone up` has started it")
    if _differ(own.history, sender.history):
        finding = f"it holds the history {sender.history} of the cluster, not {own.history}"
        raise refusal(RefusalCause.OTHER_HISTORY, own, sender, finding)


def shares_auto_admin(own: Introduction, sender: Introduction) -> bool:
    """Return whether the settings of both name one address of auto-admin in the same way."""
    return not set(own.auto_admins).isdisjoint(sender.auto_admins)


def _check_fork(own: Introduction, sender: Introduction) -> None:
    if sender.fork != own.fork:
        raise refusal(RefusalCause.OTHER_CLUSTER, own, sender, f'its setting fork is "{sender.fork}", not "{own.fork}"')


def _differ(first: str, second: str) -> bool:
    return bool(first and second and first != second)
