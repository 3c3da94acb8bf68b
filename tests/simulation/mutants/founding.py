"""Ways in which a partition's start without an election could be wrong. Each is found by a story of its own."""

from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from tests.simulation.scenarios import founding
from tests.support.mutants.patches import nothing_async, replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.autoadmin.plans import planner
from trizone.autoadmin.plans.view import View
from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.wire.node_pb2 import ReplicaReport
from trizone.replication.effects import FIRST_EPOCH, HardState
from trizone.replication.roll_call import RollCall
from trizone.storagenode.replicas import registry
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.storage.lmdb_stores import LmdbStores

MUTANTS: Final = Mutants(founding.run_founding, seeds=range(1, 6))


@MUTANTS.register(founding.first_leader_loses_power_before_any_flush, "is led twice")
def lead_before_the_flush():
    """A founder leads before its log knows of it, so it opens as new once more. The unsynced list is lost too."""
    with (
        replaced(Replicas, "_flushed", nothing_async),
        replaced(LmdbStores, "has_begun", lambda *_: False),
        _no_roll_call(),
    ):
        yield


@MUTANTS.register(founding.first_leader_loses_power_after_sending, "is led twice")
def lead_again_after_a_restart():
    """A recovered first leader without entries takes itself for new."""
    with _recovered_replicas_lead(lambda _hosted: FIRST_EPOCH):
        yield


@MUTANTS.register(founding.leader_of_a_split_loses_power_after_sending, "is led twice")
def child_leads_again_after_a_restart():
    """So does a child's, with or without its state."""
    with (
        _recovered_replicas_lead(lambda hosted: hosted.replica.epoch),
        replaced("trizone.replication.elections.Elections", "may_campaign", lambda _: True),
    ):
        yield


@MUTANTS.register(founding.late_founder_is_preferred, "is led twice")
def first_leader_is_the_preferred_one():
    """The first leader is not fixed at creation."""

    def preferred(first):
        return lambda partition, place: first(replace(partition, first_leader=partition.preferred_leader), place)

    with wrapped(registry, "first_hard_state", preferred), _catalog_lags():
        yield


@MUTANTS.register(founding.first_leader_is_cut_off, "is led twice")
def other_founders_begin_without_a_vote():
    """As nodes below the feature level would."""

    def own_only(first):
        return lambda each, place: first(each, place) if place.replica == each.first_leader else HardState(0, 0)

    with wrapped(registry, "first_hard_state", own_only):
        yield


@contextmanager
def _no_counts():
    """As in the folder of an older release. A count of flushes would reveal the loss too."""
    with (
        replaced(FlushCounts, "loss", lambda *_: ""),
        replaced(RollCall, "flush_counts", lambda *_: b""),
        _no_roll_call(),
    ):
        yield


@MUTANTS.register(founding.first_leader_loses_its_log, "is led twice")
def store_in_memory_leaves_no_trace():
    """A lost log goes unnoticed while no store has files."""
    with replaced(LmdbStores, "has_begun", lambda *_: False), _catalog_lags(), _no_counts():
        yield


@MUTANTS.register(founding.first_leader_loses_its_log_and_its_stores_are_discarded, "is led twice")
def discarded_store_leaves_no_trace():
    """Three failed starts erase the evidence of a lost log."""
    with (
        replaced(LmdbStores, "discard", lambda stores, *ids: stores._begun.remove(*ids)),
        _catalog_lags(),
        _no_counts(),
    ):
        yield


@MUTANTS.register(founding.only_the_first_leader_hears_of_the_table, "only one node knows")
def active_once_the_first_leader_leads():
    """Auto-admin does not wait for the first commit, which shows that a second node has the catalog's entry."""

    def as_serving(reports):
        def changed(seen, partition):
            return [
                ReplicaReport(replica=each.replica, serving=each.role == "leader") for each in reports(seen, partition)
            ]

        return changed

    leaders_serve = wrapped(View, "reports", as_serving).checked()

    def plan(wanted, seen):
        with leaders_serve:
            return planner.plan_tables(wanted, seen)

    with replaced("trizone.autoadmin.executor", "plan_tables", plan):
        yield


def _no_roll_call():
    """As with `roll_call_seconds = 0`. The wait would also keep a restarted node from leading."""
    return replaced(RollCall, "admits", lambda *_: True)


def _catalog_lags():
    """The node's copy does not show yet that the table is ACTIVE, which would also keep it from leading."""
    return replaced(registry, "is_being_created", lambda *_: True)


def _recovered_replicas_lead(epoch_of):
    def leading(follow):
        def changed(self, partition, topology):
            follow(self, partition, topology)
            for hosted in self._directory:
                hosted.raft.perform(
                    hosted.replica.elections.lead_first_epoch(epoch_of(hosted), self._parts.clock.boottime())
                )

        return changed

    return wrapped(Replicas, "follow", leading)
