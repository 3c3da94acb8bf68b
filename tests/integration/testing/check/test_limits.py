"""A race on a quota is found whatever the limit is."""

import json

import pytest

from tests.support.checked.running import check, marked

pytestmark = [pytest.mark.extended, pytest.mark.timeout(600)]
FILLING = """
import pytest, quotas
from shop_tests import empty

def test_filling(empty):
    for _ in range({limit}):
        quotas.add_or_raise("ada", {limit})
    with pytest.raises(PermissionError):
        quotas.add_or_raise("ada", {limit})
"""


def test_the_last_call_below_a_limit_is_tried(tmp_path):
    checked = check(tmp_path, "quotas_tests.py", "--trizone-only=race")
    assert checked.findings() == marked("quotas.py"), checked.output
    assert checked.findings(confirmed=False) == set(), checked.output


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "is_deferred"), [(5, True), (1, False), (120, True)])
def test_any_limit_is_found_and_an_older_baseline_defers_what_its_rules_missed(tmp_path, limit, is_deferred):
    (tmp_path / "test_it.py").write_text(FILLING.format(limit=limit))
    _, line, _ = min(marked("quotas.py"))
    site = {"file": "quotas.py", "line": line, "function": "add_or_raise", "operation": "PutItem"}
    (tmp_path / "known.json").write_text(json.dumps({"rules_version": 2, "findings": [], "sites": [site]}))
    options = ("--trizone-only=race", "--trizone-fail-on-race", "--trizone-baseline=known.json")
    checked = check(tmp_path, "test_it.py", *options)
    found = [(each["line"], each["confirmed"], each["deferred"]) for each in checked.report["findings"]]
    assert (found, checked.code) == ([(line, True, is_deferred)], int(not is_deferred)), checked.output
