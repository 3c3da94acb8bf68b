"""Each rule of identity is needed: without it, a story fails in a way that the rule exists to prevent."""

from tests.simulation.harness import linked_regions
from tests.simulation.identity import addresses, catalogs, copies, nodes
from tests.simulation.identity.regions import a_copy_of_a_region_reaches_another
from tests.simulation.identity.world import run_story
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.autoadmin.catalog import histories
from trizone.autoadmin.catalog.zones import ZoneCorrections
from trizone.autoadmin.executor import Control
from trizone.autoadmin.identity_guard import MemberGuard
from trizone.cluster.identity import rules
from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.identity.clones import Clones
from trizone.cluster.identity.vouching import Vouching
from trizone.replication.roll_call import RollCall
from trizone.replicator.callers import Callers
from trizone.storagenode.control.identity_guard import IdentityGuard


def run(seed, story):
    if story is a_copy_of_a_region_reaches_another:
        linked_regions.run(story, linked_regions.EAST, linked_regions.WEST, seed=seed)
    else:
        run_story(seed, story)


MUTANTS = Mutants(run, seeds=range(1, 4))
CHANGED = "the copy has changed the original"
DISPLACED = "the clone runs|took its place"

MUTANTS.add(
    "serve a call for another node",
    addresses.two_nodes_swap_addresses,
    "not in sync",
    edited(rules, "check_envelope", "envelope.node not in (0, own.node)", "False"),
)
MUTANTS.add(
    "keep the address of the wrong auto-admin",
    addresses.auto_admins_swap_addresses,
    "not in sync",
    replaced(CheckedTransport, "redial", lambda *_: None),
)
MUTANTS.add(
    "accept the followers of any auto-admin",
    copies.a_copy_starts_beside_the_original,
    CHANGED,
    replaced(Vouching, "check", nothing_async),
)
MUTANTS.add(
    "accept everybody while auto-admin is silent",
    copies.a_copy_starts_while_the_originals_auto_admin_is_down,
    CHANGED,
    replaced(Vouching, "_accepts_in_silence", lambda *_: True),
)
MUTANTS.add(
    "forget a refused leader",
    copies.a_copy_names_its_auto_admin_alike_and_loses_it,
    CHANGED,
    edited(Vouching, "_is_known", " or sender.leader_run in self._disowned", ""),
)
MUTANTS.add(
    "accept any cluster for a region",
    a_copy_of_a_region_reaches_another,
    "the copy has changed another region",
    replaced(Callers, "_check_region", nothing_async),
)
MUTANTS.add(
    "take a fork for its original",
    copies.a_fork_runs_beside_the_original,
    "the cluster does not start",
    replaced(rules, "_check_fork", lambda *_: None),
)
MUTANTS.add(
    "start a fork's disk in the original",
    copies.a_fork_runs_beside_the_original,
    "a fork's disk runs in the original",
    replaced("trizone.storagenode.node", "fork_problem", lambda *_: ""),
)
MUTANTS.add(
    "listen without a claim",
    copies.a_clone_starts_while_one_peer_misses_the_original,
    DISPLACED,
    replaced(IdentityGuard, "claim", nothing_async),
)
MUTANTS.add(
    "accept any run that calls",
    copies.a_clone_reaches_its_peers_only_after_its_start,
    DISPLACED,
    replaced(Clones, "check", nothing_async),
)
MUTANTS.add(
    "keep listening to a replaced run",
    copies.a_twin_takes_over_from_a_node_that_is_cut_off,
    "the first run",
    replaced(RollCall, "has_retired", lambda *_: False),
)
MUTANTS.add(
    "accept any run of an auto-admin",
    copies.a_clone_of_an_auto_admin_starts,
    "the clone runs|is damaged",
    replaced(MemberGuard, "_check_member", nothing_async),
)
MUTANTS.add(
    "adopt the copy of one zone",
    catalogs.the_node_with_an_older_copy_returns_first,
    "one zone's copy is adopted",
    replaced(histories, "awaited", lambda *_: []),
)
MUTANTS.add(
    "compare catalogs by their versions",
    catalogs.a_conflict_is_decided_for_auto_admin,
    "a node has given up a newer copy",
    replaced(histories, "lacks", lambda own, _history, _branch, at: at > own.at),
)
MUTANTS.add(
    "plan before the adoption",
    catalogs.an_older_catalog_plans_nothing_while_it_waits,
    "replicas move by an older catalog",
    edited(Control, "run", "self.awaits_adoption()", "False"),
    edited(Control, "_repair", "self.awaits_adoption()", "False"),
)
MUTANTS.add(
    "give each founding the same history",
    catalogs.a_disk_returns_to_a_cluster_that_was_founded_again,
    "no refusal",
    edited("trizone.autoadmin.executor", "on_branch", 'f"{branch:x}"', '"same"'),
)
MUTANTS.add(
    "keep a replica's first zone",
    nodes.a_misspelled_zone_is_corrected,
    "two replicas stay in one zone",
    replaced(ZoneCorrections, "__call__", lambda *_: None),
)
MUTANTS.add(
    "let any namesake succeed a node",
    nodes.a_namesake_joins_and_the_first_node_falls_silent,
    "the namesake has removed the node",
    replaced("trizone.autoadmin.plans.health", "namesakes_of", lambda *_: ()),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
