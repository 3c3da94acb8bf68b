"""Which jobs yield to which kind of load."""

import pytest

from tests.support.sources import ROOT
from trizone.storagenode.core.load_level import LoadGauge, LoadLevel, NodeJob

SHARES = {NodeJob.BACKGROUND_REQUESTS, NodeJob.OWN_JOBS, NodeJob.LIVE_COPIES}
COPYING = {NodeJob.SNAPSHOTS, NodeJob.SCRUB}


class GaugedNode:
    def __init__(self):
        self.now = 0.0
        self.gauge = LoadGauge(self)
        self.gauge.current()

    def boottime(self):
        return self.now

    def slowed_after(self, seconds):
        self.now += seconds
        return set(filter(self.gauge.slows, NodeJob))


SECONDS = {
    "housekeeping": ({"requests": 15, "flushes": lambda: 15}, LoadLevel.IDLE, set()),
    "a job alone": ({"requests": 900, "background_requests": 900}, LoadLevel.IDLE, COPYING),
    "a follower of an older release": ({"flushes": lambda: 30}, LoadLevel.IDLE, COPYING),
    "one request": ({"requests": 1, "client_seconds": 0.001}, LoadLevel.LIGHT, SHARES),
    "some requests": ({"requests": 30, "client_seconds": 0.01}, LoadLevel.LIGHT, SHARES | COPYING),
    "a scan": ({"client_seconds": 0.1, "queued_seconds": 0.2}, LoadLevel.LOADED, {*SHARES, *COPYING, NodeJob.SEARCHES}),
    "many requests": ({"requests": 600, "client_seconds": 0.1}, LoadLevel.BUSY, set(NodeJob)),
}


@pytest.mark.parametrize(("counters", "level", "slowed"), SECONDS.values(), ids=SECONDS)
def test_a_second_of_load_slows_its_jobs_for_a_while(counters, level, slowed):
    node = GaugedNode()
    vars(node.gauge).update(counters)
    assert (node.slowed_after(1), node.gauge.current()) == (slowed, level)
    assert node.slowed_after(1) == slowed & SHARES
    assert not node.slowed_after(1)


def test_a_request_of_unknown_age_is_no_sign_of_clients():
    node = GaugedNode()
    node.gauge.client_seconds = 0.001
    assert not node.slowed_after(10)


def test_the_clients_of_peers_slow_jobs_but_not_repairs():
    node = GaugedNode()
    node.gauge.peers_have_clients = lambda: True
    assert (node.slowed_after(0), node.gauge.current()) == (SHARES, LoadLevel.PEERS)


def test_a_page_wait_lowers_only_rates_and_for_a_second():
    node = GaugedNode()
    node.gauge.note_page_wait()
    assert node.slowed_after(0) == node.slowed_after(0.9) == {*COPYING, NodeJob.BACKUPS}
    assert not node.slowed_after(0.2)


def test_the_load_of_a_source_counts_for_five_seconds_and_is_not_passed_on():
    node = GaugedNode()
    node.gauge.note_loaded_source()
    assert node.slowed_after(4.9) == COPYING
    assert not node.gauge.slows(NodeJob.SNAPSHOTS, counts_source=False)
    assert not node.slowed_after(0.2)


def test_the_manual_has_the_table_of_jobs():
    def row(job):
        share, rate = (f"{part * 100:.0f} %" if part < 1 else "-" for part in (job.share, job.rate))
        return f"| {job.title} | {job.yields_from.name.lower()} | {share} | {rate} |\n"

    assert f"--: |\n{''.join(map(row, NodeJob))}\n" in (ROOT / "docs/developing/queues.md").read_text()
