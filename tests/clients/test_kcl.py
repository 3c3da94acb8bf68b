"""The manual's consumer for the KCL 3 misses no record through splits and kills, with only the manual's policy."""

import os
import re
import signal
import subprocess
from contextlib import contextmanager

import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, RUN_SECONDS_MAX
from tests.clients.manual import secured_cluster, shell
from tests.clients.projects import CLIENTS_PAGE, RECIPES_PAGE, java_files, write_files
from tests.support.doc_commands import blocks, page
from tests.support.endpoint import n, new_table, s
from tests.support.launching import pids_of
from tests.support.programs import require
from tests.support.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + RUN_SECONDS_MAX)]

PAGES = [f"page{number}" for number in range(20)]


class Visits:
    """Writes rounds of visits, and compares them with what the consumers have printed to `output`."""

    def __init__(self, client, output):
        self.client, self.output, self.rounds = client, output, 0

    def add_round(self):
        self.rounds += 1
        for name in PAGES:
            self.client.put_item(TableName="visits", Item={"page": s(name), "n": n(self.rounds)})

    def seen(self):
        """Return each page's counts in the order of their first arrival."""
        lines = dict.fromkeys(re.findall(r"(page\d+): (\d+)\n", self.output.read_text()))
        return {name: [int(count) for each, count in lines if each == name] for name in PAGES}

    def wait_for_all(self):
        written = {name: list(range(1, self.rounds + 1)) for name in PAGES}
        eventually(lambda: self.seen() == written, "every record, in order", self.seen, timeout=180, step=0.5)


@contextmanager
def consumer(command, folder, variables):
    """Run the consumer, which adds to the file `output`, and then kill it."""
    with (
        (folder / "output").open("a") as output,
        subprocess.Popen(["sh", "-c", command], cwd=folder, env=variables, stdout=output, process_group=0) as process,
    ):
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)
    assert "not authorized" not in (folder / "consumer.log").read_text()


def test_the_consumer_reads_through_splits_and_kills(tmp_path):
    require("javac", "mvn")
    text = page(RECIPES_PAGE)
    files = {"pom.xml": blocks(text, "xml")[0], "consumer.json": blocks(text, "json")[0]}
    write_files(tmp_path, java_files(RECIPES_PAGE) | files)
    download, start = blocks(page(RECIPES_PAGE, "Read a stream with the KCL"), "sh")[0].split("\n", 1)
    trust = blocks(page(CLIENTS_PAGE, "Trusting the cluster's authority"), "sh")[0]
    with secured_cluster(tmp_path) as cluster:
        shell(trust + download, tmp_path, cluster.variables)
        variables = cluster.variables_of(cluster.new_user("consumer"))
        cluster.command("user", "policy", "put", "consumer", "kcl", str(tmp_path / "consumer.json"))
        stream = {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}
        cluster.client.create_table(**new_table("visits", "page:S", StreamSpecification=stream))
        visits = Visits(cluster.client, tmp_path / "output")
        visits.add_round()
        with consumer(start, tmp_path, variables):
            visits.wait_for_all()
            for node in ("us-east-1a-1", "us-east-1b-1"):
                visits.add_round()
                cluster.command("partition", "split", "visits")
                visits.add_round()
                os.kill(pids_of(cluster.data)[node], signal.SIGKILL)
                visits.add_round()
            visits.wait_for_all()
            visits.add_round()
        cluster.command("partition", "split", "visits")
        visits.add_round()
        with consumer(start, tmp_path, variables):
            visits.wait_for_all()
