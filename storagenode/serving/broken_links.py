"""Lists the links that this node knows to be broken, for its status and its metrics.

A link is *broken* if one process cannot reach a storage node. A router may then have another node *relay* its requests
(`relay.py`), so a lasting relay through this node is evidence of a broken link between two others. Links to
peers and to auto-admin that probes show to be narrow or lossy count too.
"""

from typing import Final

from trizone.cluster.identity.leader_contact import LeaderContact
from trizone.cluster.net.link_probes import LinkWatch, loop_time
from trizone.cluster.net.link_quality import LinkFault
from trizone.cluster.wire import node_pb2
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.serving.relay import Relay

BROKEN_AFTER_S: Final = 3.0
"""How long the evidence must last: longer than it takes to reconnect, or to give up a relay that is not needed."""
RECONNECTED_S: Final = 5.0
"""For so long after a node's session has begun, probes that still say "silent" are older than it."""


def broken_links(
    parts: NodeParts, relay: Relay, admin_links: LinkWatch, leader: LeaderContact
) -> list[node_pb2.BrokenLink]:
    """Return the callers whose requests this node passes on, and its own links that are silent or faulty.

    A silent process may just be down. Only someone who reads this list and can reach that process can tell.
    """
    before = parts.clock.boottime() - BROKEN_AFTER_S * parts.settings.timer_scale
    relayed = {(each.source, each.target): each.fault for each in relay.streams.values() if each.since < before}
    links = [
        node_pb2.BrokenLink(source=source, node=target, is_relayed=True, fault=fault)
        for (source, target), fault in sorted(relayed.items())
    ]
    name = parts.settings.name
    for node, link in parts.peers.links.items():
        if link.probed.fault in (LinkFault.NARROW, LinkFault.LOSSY):
            links.append(node_pb2.BrokenLink(source=name, node=node, fault=link.probed.fault))
        elif link.unanswered_since is not None and link.unanswered_since < before:
            links.append(node_pb2.BrokenLink(source=name, node=node))
    has_reconnected = loop_time() - leader.stream_began_at < RECONNECTED_S
    for address, fault in admin_links.faults():
        if not (fault is LinkFault.SILENT and has_reconnected):
            links.append(node_pb2.BrokenLink(source=name, auto_admin=address, fault=fault))
    return links
