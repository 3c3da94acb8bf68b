"""Real processes under 500 writes a second: restored moments match the history of acknowledged writes."""

import contextlib
import json
import os
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.simulation.checkers.restores import BOUND_S, WriteHistory, recovery_request, table_request
from tests.support.launching import finished, pids_of, running, status_of
from tests.support.programs import needs
from tests.support.seaweed import Seaweed
from tests.support.waiting import eventually
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client import connect

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]
TABLE = "ledger"
RATE, WRITERS, KEYS = 500, 32, 1_000


class Load:
    """Paced writers on a table with recovery."""

    def __init__(self, client):
        self.client, self.history, self.acknowledged = client, WriteHistory(), []
        self._over, self._lock = threading.Event(), threading.Lock()
        client.call("CreateTable", **table_request(TABLE))
        eventually(
            lambda: "Latest" in str(client.call("UpdateContinuousBackups", **recovery_request(TABLE))), timeout=60
        )

    @contextlib.contextmanager
    def running(self):
        began = time.time()
        with ThreadPoolExecutor(WRITERS) as pool:
            results = pool.map(self._write, range(WRITERS))
            try:
                yield
            finally:
                self._over.set()
            list(results)
        print(f"{len(self.acknowledged)} writes, {len(self.acknowledged) / (time.time() - began):.0f} a second")

    def _write(self, number):
        dice, due = random.Random(number), time.monotonic() + number / RATE
        while not self._over.wait((due := due + WRITERS / RATE) - time.monotonic()):
            with self._lock:
                key, deletes = str(dice.randrange(KEYS)), dice.random() < 0.1
                write, operation, body = self.history.begin(TABLE, key, time.time(), deletes=deletes)
            with contextlib.suppress(ApiError):
                self.client.send(operation, body)
                write.acknowledged = time.time()
                self.acknowledged.append(write)

    def period_of(self, writes):
        """Wait for so many more writes, and return when that began and ended."""
        began, wanted = time.time(), len(self.acknowledged) + writes
        eventually(lambda: len(self.acknowledged) >= wanted, timeout=90)
        return began, time.time()

    def differences(self, periods):
        """Restore four random moments of each period."""
        call, dice, wrong = self.client.call, random.Random(1), []
        moments = {f"copy-{at}": dice.uniform(*period) for at, period in enumerate(4 * periods)}

        def latest():
            shown = call("DescribeContinuousBackups", TableName=TABLE)["ContinuousBackupsDescription"]
            return shown["PointInTimeRecoveryDescription"].get("LatestRestorableDateTime", 0)

        eventually(lambda: latest() > max(moments.values()), timeout=120)
        for name, moment in moments.items():
            call("RestoreTableToPointInTime", SourceTableName=TABLE, TargetTableName=name, RestoreDateTime=moment)
        for name, moment in moments.items():
            eventually(
                lambda name=name: call("DescribeTable", TableName=name)["Table"]["TableStatus"] == "ACTIVE", timeout=90
            )
            items = call("Scan", TableName=name, ConsistentRead=True)["Items"]
            wrong += self.history.differences(items, moment - BOUND_S, moment)
        return wrong


@contextlib.contextmanager
def cluster_with_load(data, **settings):
    with running(
        "--port", "0", "--data", str(data), *(f"--set={key}={value}" for key, value in settings.items())
    ) as up:
        up.endpoint()
        with connect(data).api() as client:
            yield Load(client)


def test_twenty_moments_around_a_split_and_the_death_of_a_leader(tmp_path):
    with cluster_with_load(data := tmp_path / "data") as load:
        with load.running():
            before = load.period_of(1_500)
            assert finished("partition", "split", TABLE, "--data", str(data), timeout=90).returncode == 0
            between = load.period_of(1_000)
            leader = next(each["leader"] for each in status_of(data)["partitions"] if each["table"] == TABLE)
            os.kill(pids_of(data)[leader], signal.SIGKILL)
            death, after = load.period_of(300), load.period_of(1_500)
        split, *_ = json.loads(finished("jobs", "--json", "--data", str(data)).stdout)
        assert load.differences([before, (split["started"], split["ended"]), between, death, after]) == []


@needs("weed")
def test_moments_around_the_death_of_the_s3_server(tmp_path):
    with Seaweed(tmp_path) as server:
        server.client.create_bucket(Bucket="vault")
        with cluster_with_load(data := tmp_path / "data", archive="s3://vault/trizone", **server.settings) as load:
            with load.running():
                before = load.period_of(1_500)
                server.kill()
                during = load.period_of(1_500)
                assert eventually(lambda: status_of(data)["archive"]["problems"], timeout=60)
                server.start()
                after = load.period_of(1_000)
            assert load.differences([before, during, after]) == []
