"""Finds settings of storage nodes and routers that are probably mistakes, for the status. No I/O.

Such nodes still join, since each of these settings can also be intended.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from difflib import SequenceMatcher
from typing import Final

from trizone.cluster.router_zone import zone_warning
from trizone.cluster.wire import common_pb2

ZONES: Final = 3
SIMILARITY_MIN: Final = 0.8


def node_warnings(nodes: Sequence[common_pb2.NodeRecord], running: Collection[int], region: str) -> Iterator[str]:
    """Yield each finding with its remedy. `region` is auto-admin's, or empty if that is unknown."""
    by_name, by_zone = defaultdict(list), defaultdict(list)
    for node in sorted(nodes, key=lambda node: (node.name, node.address)):
        by_zone[node.zone].append(node.name)
        if node.node in running:  # a silent namesake is a lost disk that is being replaced
            by_name[node.name].append(node.address)
        if region and node.region != region:
            yield (
                f"Node {node.name} has the region {node.region}, and auto-admin has {region}. It gets replicas anyway. "
                "Correct the setting region, or drain and remove the node."
            )
    for name, addresses in by_name.items():
        if len(addresses) > 1:
            yield f"The nodes at {' and '.join(addresses)} have the same name, {name}. Restart each with its own."
    sizes = {zone: len(names) for zone, names in by_zone.items()}
    for zone, names in by_zone.items():
        if meant := meant_zone(zone, sizes):
            yield (
                f"The zone {zone!r} of node {names[0]} looks like a misspelling of {meant!r}, and counts as a zone of "
                "its own. If it is none, correct the setting zone and restart the node. Its replicas then move."
            )


def router_warnings(
    routers: Sequence[common_pb2.RouterRecord], nodes: Sequence[common_pb2.NodeRecord]
) -> Iterator[str]:
    """Yield a warning for each router whose zone has no storage node."""
    zones = {node.zone for node in nodes}
    for router in routers:
        if warning := zone_warning(router.name, router.zone, zones):
            yield warning


def meant_zone(zone: str, sizes: Mapping[str, int]) -> str:
    """Return the zone of which this one seems to be a misspelling, or "". `sizes` counts each zone's nodes."""
    stems = Counter(each[:-1] for each in sizes)  # zones usually differ in their last character only

    def plausibility(name: str) -> tuple[int, int, str]:
        return stems[name[:-1]], sizes[name], name

    for other in sorted(sizes, key=lambda other: -SequenceMatcher(None, zone.lower(), other.lower()).ratio()):
        if plausibility(other) <= plausibility(zone):
            continue
        if _letters(zone) == _letters(other):
            return other
        breaks_pattern = stems[zone[:-1]] == 1 < stems[other[:-1]]
        if breaks_pattern and zone[-1] == other[-1] and (len(sizes) > ZONES or _is_typo(zone, other)):
            return other
        if len(sizes) > ZONES and _is_typo(zone, other):
            return other
    return ""


def _letters(zone: str) -> str:
    return re.sub(r"[\W_]", "", zone).casefold()


def _is_typo(zone: str, other: str) -> bool:
    """Return whether the two are alike, but not in the way of a series such as rack-9 and rack-10."""
    if zone[:-1] == other[:-1] or re.sub(r"\d", "", zone) == re.sub(r"\d", "", other):
        return False
    if len(zone) == len(other) and sum(map(str.__ne__, zone, other)) == 1:
        return False
    return SequenceMatcher(None, zone, other).ratio() >= SIMILARITY_MIN
