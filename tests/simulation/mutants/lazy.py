"""Broken rules of lazy partitions. Each comes with a part of the violation that it causes."""

from typing import Final

from tests.simulation.scenarios.lazy import LazyPlan, run_lazy
from tests.simulation.scenarios.storm import Features
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.autoadmin import service
from trizone.storagenode.feeds.propagation import IndexSender
from trizone.storagenode.replicas.registry import Replicas
from trizone.testing.embedded import followers

PLAN: Final = LazyPlan(seconds=0.2, calm_seconds=1.0, features=Features(), weights={"kill router": 1.0}, grows=True)
MUTANTS: Final = Mutants(run_lazy, seeds=range(1, 31))


@MUTANTS.register(PLAN, "survives the loss of")
def fault_before_followers_vote():
    """A fault begins once the followers have opened their replicas."""

    def are_open(partition, nodes):
        return sum(node.hosted(partition.id) is not None for node in nodes) == len(partition.replicas)

    with replaced(followers, "_advance", are_open):
        yield


@MUTANTS.register(PLAN, "'IndexName'")
def index_not_fed_for_a_read():
    """A lazy partition goes on deferring an index although somebody waits for it."""

    def still_deferred(wait):
        def changed(sender, *arguments):
            was_deferred = sender.is_deferred
            wait(sender, *arguments)
            sender.is_deferred = was_deferred

        return changed

    with wrapped(IndexSender, "wait", still_deferred):
        yield


@MUTANTS.register(PLAN, "is still there")
def replica_outlives_its_table():
    """A node waits for a drop order, which a lazy partition never gets."""
    with replaced(Replicas, "drop_lazy", lambda _replicas, _partition: None):
        yield


@MUTANTS.register(PLAN, "gets no followers")
def growth_is_ignored():
    """Auto-admin orders no followers by itself."""
    with replaced(service, "outgrown", lambda _topology, _view: ()):
        yield
