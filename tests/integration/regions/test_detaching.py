"""The commands for strong tables, against regions that are processes of their own."""

import json
import os
import signal
from contextlib import ExitStack

import boto3
import pytest

from tests.integration.faults.programs import create_table, ids, put
from tests.integration.regions.strong_calls import HERE, REGIONS, THERE, THIRD, shown, strong_table, updates
from tests.support.launching import finished, pids_of, running
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow


def client(endpoint, region):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", endpoint_url=endpoint, region_name=region, **keys)


@pytest.mark.timeout(180)
def test_one_region_goes_on_alone_by_order_and_keeps_its_table_when_the_others_return(tmp_path):
    data = tmp_path / "data"

    def start(region):
        options = ("--regions", ",".join(REGIONS), "--only", region, "--routers", "1", "--port", "0")
        return stack.enter_context(running(*options, "--data", str(data)))

    def refusal(name, folder, *options):
        done = finished("regions", "detach", name, "--data", str(folder), *options)
        assert done.returncode
        assert "Traceback" not in done.stderr
        return done.stderr

    def journals():
        regions = json.loads(finished("regions", "status", "--json", "--data", str(data)).stdout)
        assert not any(each["links"] and each["journals"] for each in regions)
        return [journal for each in regions for journal in each["journals"]]

    with ExitStack() as stack:
        ups = {region: start(region) for region in REGIONS}
        here, there, _ = clients = [client(up.endpoint(), region) for region, up in ups.items()]
        table, plain = strong_table(clients, has_witness=True), create_table(here)
        put(there, table, "a")
        assert ids(here, table) == "a"
        eventually(lambda: [bool(each["leader"]) for each in journals()] == [True] * 3)
        assert "holds several regions; name one" in refusal(table, data, "--unsafe")
        assert "Another region still answers" in refusal(table, data / HERE, "--unsafe")
        assert "only the witness" in refusal(table, data / THIRD, "--unsafe")
        assert "no strong consistency" in refusal(plain, data / HERE, "--unsafe")
        assert "There is no table" in refusal("missing", data / HERE, "--unsafe")
        warning = refusal(table, data / HERE)
        assert f"loses the writes that only {THERE} and {THIRD} have" in warning
        assert "Dissolve the table with UpdateTable, which loses nothing" in warning

        ups[THERE].stop()
        ups[THIRD].stop()
        for region in (THERE, THIRD):
            recover = ("node", "recover", f"{region}a-1", "--data", str(data / region))
            first = finished(*recover).stdout.split()[1]
            assert f"strong consistency: {table}." in finished(*recover, "--partition", first).stderr
        replicator = next(pid for name, pid in pids_of(data / HERE).items() if "replicator" in name)
        os.kill(replicator, signal.SIGSTOP)
        try:
            assert f"No replicator of {HERE} answers" in refusal(table, data / HERE, "--unsafe")
        finally:
            os.kill(replicator, signal.SIGCONT)
        assert [each["state"] for each in journals()] == ["ACTIVE"]
        done = finished("regions", "detach", table, "--unsafe", "--endpoint", here.meta.endpoint_url)
        assert (done.returncode, done.stdout) == (0, f"Table {table} is a plain table in {HERE} now.\n"), done.stderr
        put(here, table, "b")

        ups = {region: start(region) for region in (THERE, THIRD)}
        there = client(ups[THERE].endpoint(), THERE)
        put(there, table, "c")
        there.update_table(TableName=table, **updates("Delete", HERE, witness=THIRD))
        eventually(lambda: shown(there, table)[0] is None and not journals())
        assert (shown(here, table), ids(here, table), ids(there, table)) == ((None, {}), "ab", "ac")
