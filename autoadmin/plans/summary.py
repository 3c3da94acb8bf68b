"""Counts partitions and nodes by health, for auto-admin's metrics. Pure.

A partition's *wanted* voters are its replicas without those that are `leaving`. A *log replica* (`log_only`) votes in
place of an absent replica, but stores no items. A node is *silent* if nobody hears it, *lost* once its replicas are
rebuilt elsewhere, *draining* while an operator has it emptied, and *filling* if its disk is nearly full.
"""

from dataclasses import dataclass

from trizone.autoadmin.plans.situation import VOTERS, Situation


@dataclass(frozen=True)
class Summary:
    """Numbers of partitions and nodes.

    `degraded`: partitions with too few voters, or a wanted one that is a log replica or on a node that does not report;
    `sharing_zone`: with two voters in one zone; `changing`: whose members are being changed;
    `with_log_replica`: in which a log replica votes or is joining.
    """

    degraded: int
    sharing_zone: int
    changing: int
    nodes_silent: int
    nodes_lost: int
    nodes_draining: int
    with_log_replica: int = 0
    nodes_filling: int = 0
    stalled_repairs: tuple[tuple[int, str, float], ...] = ()
    """For each repair that stands still: its partition, the name of its target, and the seconds."""


def summary(situation: Situation) -> Summary:
    """Compute the current counts."""
    degraded = sharing = changing = with_log_replica = 0
    for partition in situation.in_use:
        wanted = partition.wanted_voters
        degraded += len(wanted) < VOTERS or any(
            place.log_only or place.node not in situation.health.live for place in wanted
        )
        sharing += len({place.zone for place in wanted}) < len(wanted)
        changing += bool(partition.leaving)
        with_log_replica += any(place.log_only for place in wanted)
    health = situation.health
    nodes = len(health.silent), len(health.lost), len(health.draining)
    places = situation.topology.nodes
    repairs = (each for each in situation.stalls.replicas.values() if each.is_repair and each.node in places)
    stalled = tuple((each.partition, places[each.node].name, each.seconds) for each in repairs)
    return Summary(degraded, sharing, changing, *nodes, with_log_replica, len(situation.filling), stalled)
