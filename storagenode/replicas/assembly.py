"""Assembles the loops that drive a node's replicas."""

from collections.abc import Callable
from functools import partial

from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.replicas.applier import Applier
from trizone.storagenode.replicas.elections import ElectionTimers
from trizone.storagenode.replicas.entry_caches import bound_caches
from trizone.storagenode.replicas.links import CONTROL_METHOD
from trizone.storagenode.replicas.links import METHOD as PEER_METHOD
from trizone.storagenode.replicas.membership_driver import MembershipDriver
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.partners import NodePartners
from trizone.storagenode.replicas.roll_call import run_roll_call


class Replication:
    """The timers, applier and membership changes of all replicas. The node runs `loops`, and serves `streams`."""

    def __init__(self, parts: NodeParts, load: ServingLoad, elections_won: Callable[[], int]) -> None:
        flusher, peers = parts.flusher, parts.peers
        load.has_spare_cpu = lambda: peers.vitals.has_spare_cpu
        load.level.flushes = lambda: flusher.flushes
        load.level.peers_have_clients = peers.vitals.peers_have_clients
        self.elections = elections = ElectionTimers(
            parts.clock, parts.replicas, flusher, parts.hand_overs, peers, parts.timing, parts.pages
        )
        self.applier = Applier(parts.space.is_ample)
        self.memberships = MembershipDriver(parts, elections_won)
        self.loops = [flusher.run, self.applier.run, self.memberships.run]
        self.loops.append(partial(bound_caches, parts.replicas, lambda: flusher.flushed_bytes))
        self.loops += [elections.run_beats, elections.run_early_beats, elections.run_deadlines]
        self.loops.append(partial(run_roll_call, parts, parts.attester))
        if not parts.settings.ephemeral:
            self.loops.append(NodePartners(parts).run)
        self.streams = {PEER_METHOD: peers.serve, CONTROL_METHOD: peers.serve}
