"""The warning about a router's zone, which both its log and the status give. Pure."""

from collections.abc import Set


def zone_warning(router: str, zone: str, node_zones: Set[str]) -> str:
    """Return a warning if the router has a zone that none of the storage nodes has, and otherwise ""."""
    if not zone or not node_zones or zone in node_zones:
        return ""
    return (
        f"Router {router} has the zone {zone!r}, which no storage node has, so its reads prefer the leaders. "
        f"Restart it with one of {', '.join(sorted(node_zones))}."
    )
