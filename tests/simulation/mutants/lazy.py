"""Broken rules of lazy partitions. Each comes with a part of the violation that it causes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from unittest.mock import patch

from tests.simulation.mutants.replication import patched
from tests.simulation.scenarios.lazy import LazyPlan, run_lazy
from tests.simulation.scenarios.storm import Features
from trizone.autoadmin import service
from trizone.storagenode.feeds.propagation import IndexSender
from trizone.storagenode.replicas.registry import Replicas
from trizone.testing.embedded import followers

PLAN: Final = LazyPlan(seconds=0.2, calm_seconds=1.0, features=Features(), weights={"kill router": 1.0}, grows=True)


def fault_before_followers_vote():
    """A fault begins once the followers have opened their replicas."""

    def are_open(partition, nodes):
        return sum(node.hosted(partition.id) is not None for node in nodes) == len(partition.replicas)

    return patch.object(followers, "_advance", are_open)


def index_not_fed_for_a_read():
    """A lazy partition goes on deferring an index although somebody waits for it."""

    def still_deferred(wait):
        def changed(sender, *arguments):
            was_deferred = sender.is_deferred
            wait(sender, *arguments)
            sender.is_deferred = was_deferred

        return changed

    return patched(IndexSender, "wait", still_deferred)


def replica_outlives_its_table():
    """A node waits for a drop order, which a lazy partition never gets."""
    return patch.object(Replicas, "drop_lazy", lambda _replicas, _partition: None)


def growth_is_ignored():
    """Auto-admin orders no followers by itself."""
    return patch.object(service, "outgrown", lambda _topology, _view: ())


MUTANTS: Final = {
    fault_before_followers_vote: "survives the loss of",
    index_not_fed_for_a_read: "'IndexName'",
    replica_outlives_its_table: "is still there",
    growth_is_ignored: "gets no followers",
}


def finding_seed(mutate, seeds: Iterable[int]) -> int | None:
    """Return the first of these seeds that finds the mutant, or None."""
    for seed in seeds:
        if any(MUTANTS[mutate] in text for text in run_lazy(seed, PLAN, mutate).violations):
            return seed
    return None
