"""The life of job records, and how `trizone jobs` shows them."""

import json
import sys

import pytest
from msgspec.structs import replace

from tests.support.samples.autoadmin import CLUSTER, nodes, sample_table
from trizone.autoadmin import jobs
from trizone.autoadmin.catalog import changes
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.plans.planner import place_tables
from trizone.autoadmin.plans.view import View
from trizone.cli import job_report
from trizone.cluster.catalog.jobs import JOBS, Job, PartProgress
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.wire import node_pb2
from trizone.dynamo.table import Index, KeySchema
from trizone.toolkit.client.status_model import Status


def backfilling():
    """Table 1 has the partitions 1 and 2, and gets an index with the table id 2."""
    catalog = changes.Catalog(Topology(), changes.Counters()).after(changes.first_change(CLUSTER))
    for node in nodes():
        catalog = catalog.after(changes.with_node(catalog, node))
    (places,) = place_tables(catalog.topology, catalog.topology.nodes, [2], "gathered")
    catalog = catalog.after(changes.with_new_table(catalog, sample_table(), places))
    catalog = catalog.after(changes.with_active_tables(catalog, [1]))
    wanted = replace(catalog.topology.table(1), global_indexes=(Index("by_pk", KeySchema(("pk",)), "ALL"),))
    change = changes.with_changed_table(catalog, "orders", wanted, 1, 0, [places])
    catalog = catalog.after(jobs.with_index_jobs(catalog, change, 10.0))
    return catalog.after(changes.with_active_tables(catalog, [1]))


def updated(catalog, *replicas, now=20.0):
    view = View().with_report(node_pb2.Report(node={"node": nodes()[0].id}, replicas=replicas), 0.0)
    change = jobs.with_current_jobs(catalog, view, now)
    return catalog.after(change) if change else catalog


def index_job(catalog):
    return JOBS.get(catalog.topology.records, "index-2")


def test_an_index_job_follows_the_backfill_and_keeps_its_progress_without_leaders():
    halfway = [{"job": "index-2", "checkpoint": b"\x40" + bytes(15)}]
    catalog = updated(
        backfilling(),
        {"partition": 1, "serving": True, "items": 600, "jobs": halfway},
        {"partition": 2, "serving": True, "items": 400, "filled_indexes": [2]},
    )
    assert index_job(catalog).parts == {"1": PartProgress(300, 600), "2": PartProgress(400, 400, True)}
    assert index_job(catalog).fraction == 0.7
    assert updated(catalog) is catalog
    job = index_job(updated(catalog.after(changes.with_active_indexes(catalog, [2]))))
    assert (job.subject, job.state, job.started, job.ended) == ("orders/by_pk", "COMPLETED", 10, 20)


def test_deleting_the_table_cancels_its_index_job():
    catalog = backfilling()
    assert index_job(updated(catalog.after(changes.without_table(catalog, "orders")))).state == "CANCELLED"


def test_ended_jobs_are_bounded_by_count_and_age(monkeypatch):
    monkeypatch.setattr(jobs, "ENDED_JOBS_MAX", 2)
    parts = {"a": PartProgress(1, 2), "b": PartProgress(2, 2, True)}
    ended = {f"e{n}": Job("export", 9, "t", 0, "FAILED", n, parts) for n in (1, 2, 3)}
    catalog = backfilling()
    catalog = updated(catalog.after(with_records(catalog, JOBS, {**ended, "i": Job("import", 9, "t", 0, "FAILED")})))
    assert set(JOBS.all(catalog.topology.records)) == {"index-2", "e2", "e3", "i"}
    assert JOBS.get(catalog.topology.records, "e3").parts == {"all": PartProgress(3, 4)}
    assert set(JOBS.all(updated(catalog, now=91 * 86_400).topology.records)) == {"index-2"}


QUARTER = Job("export", 1, "orders", 0, parts={"1": PartProgress(1, 4)}, note="\x1b[2J")


@pytest.mark.parametrize("terminal", [False, True])
def test_only_a_terminal_gets_a_progress_bar(terminal, capsys, monkeypatch):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: terminal)
    job_report.show_jobs([Status("", (), (), jobs={"a": QUARTER})], as_json=False, everything=False)
    text = capsys.readouterr().out
    assert ("25%" in text, "[#####---------------]" in text, "\x1b[2J" in text) == (True, terminal, False)


def test_watching_ends_with_the_last_job(capsys, monkeypatch):
    monkeypatch.setattr(job_report, "WATCH_INTERVAL_S", 0)
    states = iter([QUARTER, QUARTER.ended_as("COMPLETED", 3)])
    job_report.watch_jobs(lambda: [Status("", (), (), jobs={"a": next(states)})], as_json=True, everything=False)
    assert [(job["state"], job["progress"]) for job in json.loads(capsys.readouterr().out)] == [("COMPLETED", 1)]
