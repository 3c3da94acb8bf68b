"""The comparison with the last release notices changes that keep every name."""

import shutil

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, LastRelease, assert_kept, unexplained
from tests.support.sources import ROOT

pytestmark = pytest.mark.timeout(TIMEOUT_S)


def beside_changed_product(folder, file, old, new):
    """Return the last release, to be compared with a copy of this version in which one text is replaced."""
    package = shutil.copytree(ROOT / "trizone", folder / "product/trizone")
    text = (package / file).read_text()
    assert text.count(old) == 1
    (package / file).write_text(text.replace(old, new))
    return LastRelease(folder, package.parent)


def differing(outcomes):
    return [name.rpartition("::")[2].rpartition(": ")[2] for name, outcome in outcomes.items() if outcome]


@pytest.mark.slow
def test_a_lower_limit_is_noticed(tmp_path):
    release = beside_changed_product(tmp_path, "dynamo/item.py", "409_600", "400_000")
    outcomes = release.run_tests("conformance/test_limits.py", marks="not slow and not extended")
    assert 0 < len(differing(outcomes)) < len(outcomes)
    with pytest.raises(AssertionError, match="exceeded the maximum allowed size"):
        assert_kept(outcomes)


@pytest.mark.slow
def test_a_baseline_that_loses_its_meaning_is_noticed(tmp_path):
    release = beside_changed_product(tmp_path, "testing/check/baseline.py", "place.function != entry.function", "True")
    assert differing(release.run_check("examples/ticket_shop", "-k", "seat")) == ["baseline"]


def test_a_difference_needs_a_reason_and_a_reason_needs_a_difference():
    outcomes = {"same": "", "repaired": "", "new": "differs", "meant": "differs", "bare": "differs"}
    accepted = {"repaired": "As on AWS.", "meant": "As on AWS.", "bare": "", "in another run": "As on AWS."}
    assert set(unexplained(outcomes, accepted)) == {"repaired", "new", "bare"}
