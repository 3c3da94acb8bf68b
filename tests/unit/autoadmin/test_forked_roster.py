"""A fork does not miss the routers and replicators of its original."""

from trizone.autoadmin.catalog.changes import Catalog, Counters
from trizone.autoadmin.catalog.forking import with_fork
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.catalog.history import HISTORIES, OWN_HISTORY, CatalogHistory
from trizone.cluster.catalog.roster import ROSTER, ROSTERS
from trizone.cluster.catalog.topology import Topology


def test_a_fork_begins_with_an_empty_roster():
    catalog = Catalog(Topology(), Counters())
    catalog = catalog.after(with_records(catalog, HISTORIES, {OWN_HISTORY: CatalogHistory(id="original")}))
    catalog = catalog.after(with_records(catalog, ROSTERS, {ROSTER: {"router/production": 1}}))
    forked = catalog.after(with_fork(catalog, "staging", {"us-east-1"}))
    assert ROSTERS.get(forked.topology.records, ROSTER) is None
