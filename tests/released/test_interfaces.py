"""This version keeps the recorded interface of the last release."""

import json
import re
import subprocess
import sys

import pytest

from tests.released import live_interface as live
from tests.released.checks import ROOT, run
from tests.released.interfaces import LIVE_SECTIONS, RECORDED, RELEASE, differences, stored
from tests.released.static_interface import described
from tests.support.waiting import eventually
from trizone.faults import Faults

TRIZONE = ROOT / ".venv/bin/trizone"
WRITER = f"""import boto3
client = boto3.client("dynamodb")
client.create_table(TableName="things", BillingMode="PAY_PER_REQUEST", **{live.SCHEMA})
client.get_waiter("table_exists").wait(TableName="things", WaiterConfig=dict(Delay=1))
client.put_item(TableName="things", Item={live.ITEM})
client.scan(TableName="things")
"""
DESIGNS = {
    "design check": [RELEASE / "design.toml"],
    "design advise": ["--", sys.executable, "-c", WRITER],
}
TROUBLES = {
    "clocks of status": lambda faults: faults.wrong_clock(f"{live.HOME}c-1", 7200),
    "broken_links of status": lambda faults: faults.cut_link(f"{live.HOME}a-1", f"{live.HOME}c-1"),
    "impaired of status": lambda faults: faults.disk_full(f"{live.HOME}c-1"),
}
"""The lists of the status that are empty in a healthy cluster, each with a fault that fills it."""
OF_GLOBAL_TABLES = "GlobalTableVersion|Replicas|LatestStream(Arn|Label)|StreamSpecification"
"""The members that the described table has only with several regions."""
AS_ON_AWS = "> Table > MultiRegionConsistency: gone"
"""An eventually consistent table has no such member. CHANGES.md has the upgrade step."""
EMPTY_KIND = "> disk_use > .* > snapshots: gone"
"""A kind of bytes is left out while it has none, and only a folder from an older release has snapshots."""

pytestmark = pytest.mark.timeout(900)  # longer than the checks' own deadlines, which give better messages


def test_commands_settings_signatures_and_files_are_kept():
    run("-m", "tests.released.static_interface")


@pytest.mark.parametrize(
    ("parameters", "is_kept"),
    [
        ("self, timeout=10, new=1, *, cascade=True", True),
        ("self, new=1, timeout=10, *, cascade=True", False),
        ("self, *, timeout=10, cascade=True", False),
        ("self, timeout=10, /, *, cascade=True", False),
        ("self, timeout=11, *, cascade=True", False),
        ("self, timeout=10, *, cascade=True, new", False),
        ("self, timeout=10, **options", False),
    ],
)
def test_a_signature_may_only_gain_optional_parameters(parameters, is_kept):
    wait = eval(f"lambda {parameters}: None")
    recorded = RECORDED["python"]["trizone.triggers"]["Triggers"][".wait"]
    assert any(differences(recorded, described("wait", wait), "wait")) != is_kept


@pytest.mark.parametrize("regions", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_json_metrics_health_checks_and_operations_are_kept(regions, tmp_path):
    cluster = stored.Cluster(TRIZONE, tmp_path, stored.REGIONS[:regions], {})
    options = [*stored.KEYS, "--key-file", "{folder}/key", "--dax", "--dax-port", "0"]
    options += ["--regions", ",".join(cluster.regions)] if regions > 1 else []
    pending = [
        (section, name)
        for section in sorted(LIVE_SECTIONS)
        for name in RECORDED[section]
        if name not in (*DESIGNS, *TROUBLES) and (regions > 1 or not re.search("regions|replicator", name))
    ]

    def compare():
        """Some entries appear only after a while, so each call looks again at those that differed."""
        read = live.reader(cluster, answers)
        for section, name in list(pending):
            expected = RECORDED[section][name]
            found = list(differences(expected, read(section, name, expected), section, name))
            found = [each for each in found if not re.search(f"{EMPTY_KIND}|{AS_ON_AWS}", each)]
            if regions == 1:
                found = [each for each in found if not re.search(f"> Table > ({OF_GLOBAL_TABLES}): gone", each)]
            if found:
                yield from found
            else:
                pending.remove((section, name))

    with stored.running(cluster, 0, options):
        answers = live.use(cluster)
        found = stored.older.settled(compare, 60)
    assert not found, "\n".join(found)


@pytest.mark.parametrize("command", DESIGNS)
def test_the_json_of_designs_is_kept(command):
    words = [TRIZONE, *command.split(), "--json", *DESIGNS[command]]
    shown = json.loads(subprocess.run(words, stdout=subprocess.PIPE, env=stored.base.environment()).stdout)
    assert not list(differences(RECORDED["JSON"][command], live.members([shown]), "JSON"))


@pytest.mark.slow
@pytest.mark.parametrize("name", TROUBLES)
def test_the_status_of_a_troubled_cluster_is_kept(name, tmp_path):
    cluster = stored.Cluster(TRIZONE, tmp_path, [live.HOME], {})
    with stored.running(cluster, 0, []):
        cluster.client(live.HOME).create_table(TableName="things", BillingMode="PAY_PER_REQUEST", **live.SCHEMA)
        with TROUBLES[name](Faults(cluster.endpoints[live.HOME])):
            entries = eventually(lambda: live.shown(cluster, "status").get(name.split()[0]), timeout=live.TIMEOUT_S)
    assert not list(differences(RECORDED["JSON"][name], live.members([entries]), "JSON", name))
