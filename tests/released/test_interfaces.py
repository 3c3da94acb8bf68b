"""This version keeps the recorded interface of every release."""

import json
import re
import subprocess
import sys

import pytest

from tests.released import live_interface as live
from tests.released.checks import ROOT, free_ports, run
from tests.released.interfaces import LIVE_SECTIONS, RECORDED, differences, stored
from tests.released.static_interface import described
from tests.support.waiting import eventually
from trizone.faults import Faults

TRIZONE = ROOT / ".venv/bin/trizone"
DESIGNS = {
    "design check": [stored.HERE / "design.toml"],
    "design advise": ["--", sys.executable, stored.HERE / "program.py", "write"],
}
TROUBLES = {
    "clocks of status": lambda faults: faults.wrong_clock(f"{live.HOME}c-1", 7200),
    "broken_links of status": lambda faults: faults.cut_link(f"{live.HOME}a-1", f"{live.HOME}c-1"),
    "impaired of status": lambda faults: faults.disk_full(f"{live.HOME}c-1"),
}
"""The lists of the status that are empty in a healthy cluster, each with a fault that fills it."""
OF_GLOBAL_TABLES = "GlobalTableVersion|MultiRegionConsistency|Replicas|LatestStream(Arn|Label)|StreamSpecification"
"""The members that the described table has only with several regions."""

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
    recorded = RECORDED["81e4d903"]["python"]["trizone.triggers"]["Triggers"][".wait"]
    assert any(differences(recorded, described("wait", wait), "wait")) != is_kept


@pytest.mark.parametrize("regions", [1, pytest.param(3, marks=pytest.mark.slow)])
def test_json_metrics_routes_and_operations_are_kept(regions, tmp_path):
    cluster = stored.Cluster(TRIZONE, tmp_path, stored.REGIONS[:regions], {})
    options = [*stored.KEYS, "--key-file", "{folder}/key", "--dax", "--dax-port", "0"]
    options += ["--regions", ",".join(cluster.regions)] if regions > 1 else []
    pending = [
        (release, section, name)
        for release, recorded in RECORDED.items()
        for section in sorted(LIVE_SECTIONS & recorded.keys())
        for name in recorded[section]
        if name not in (*DESIGNS, *TROUBLES, "console") and (regions > 1 or not re.search("regions|replicator", name))
    ]

    def compare():
        """Some entries appear only after a while, so each call looks again at those that differed."""
        read = live.reader(cluster, answers)
        for release, section, name in list(pending):
            expected = RECORDED[release][section][name]
            found = list(differences(expected, read(section, name, expected), release, section, name))
            if regions == 1:
                found = [each for each in found if not re.search(f"> Table > ({OF_GLOBAL_TABLES}): gone", each)]
            if found:
                yield from found
            else:
                pending.remove((release, section, name))

    with stored.running(cluster, 0, options):
        answers = live.use(cluster)
        found = stored.older.settled(compare, 60)
    assert not found, "\n".join(found)


@pytest.mark.parametrize("command", DESIGNS)
def test_the_json_of_designs_is_kept(command):
    words = [TRIZONE, *command.split(), "--json", *DESIGNS[command]]
    shown = json.loads(subprocess.run(words, stdout=subprocess.PIPE, env=stored.base.environment()).stdout)
    for release in ("81e4d903", "9000b285", "edb68f94", "94c48c3d", "edc96e61"):
        assert not list(differences(RECORDED[release]["JSON"][command], live.members([shown]), release, "JSON"))


@pytest.mark.slow
def test_the_pages_of_the_console_are_kept(tmp_path):
    cluster, port = stored.Cluster(TRIZONE, tmp_path, [live.HOME], {}), free_ports(1)
    with stored.running(cluster, 0, ["--console", "--console-port", port]):
        cluster.client(live.HOME).create_table(TableName="things", BillingMode="PAY_PER_REQUEST", **live.SCHEMA)
        expected = RECORDED["288832b"]["routes"]["console"]
        assert {path: live.get(f"127.0.0.1:{port}", path)[0] for path in expected} == expected


@pytest.mark.slow
@pytest.mark.parametrize("name", TROUBLES)
def test_the_status_of_a_troubled_cluster_is_kept(name, tmp_path):
    cluster = stored.Cluster(TRIZONE, tmp_path, [live.HOME], {})
    with stored.running(cluster, 0, []):
        cluster.client(live.HOME).create_table(TableName="things", BillingMode="PAY_PER_REQUEST", **live.SCHEMA)
        with TROUBLES[name](Faults(cluster.endpoints[live.HOME])):
            entries = eventually(lambda: live.shown(cluster, "status").get(name.split()[0]), timeout=live.TIMEOUT_S)
    for release in ("edb68f94", "94c48c3d", "edc96e61"):
        assert not list(differences(RECORDED[release]["JSON"][name], live.members([entries]), release, "JSON", name))
