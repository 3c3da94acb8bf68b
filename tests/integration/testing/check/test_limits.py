"""A race on a quota is found whatever the limit is."""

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
@pytest.mark.parametrize("limit", [5, 1, 120])
def test_any_limit_is_found(tmp_path, limit):
    (tmp_path / "test_it.py").write_text(FILLING.format(limit=limit))
    _, line, _ = min(marked("quotas.py"))
    checked = check(tmp_path, "test_it.py", "--trizone-only=race", "--trizone-fail-on-race")
    found = [(each["line"], each["confirmed"]) for each in checked.report["findings"]]
    assert (found, checked.code) == ([(line, True)], 1), checked.output
