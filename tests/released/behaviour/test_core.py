"""The broad and cheap part of the comparison with the last release, which CI always runs."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.extended, pytest.mark.timeout(TIMEOUT_S)]
TOPICS = (
    *("capacity", "error_wording", "index_reads", "limits", "protocol"),
    *("reads", "responses", "stream_requests", "table_settings", "updates"),
)


def test_the_api_answers_as_before(release):
    paths = [f"conformance/test_{name}.py" for name in TOPICS]
    paths += ["conformance/partiql", "conformance/transactions/test_requests.py"]
    assert_kept(release.run_tests(*paths, marks="not slow and not extended"))


def test_the_readme_and_the_tools_for_tests_work_as_before(release):
    assert_kept(
        release.run_tests(
            "integration/test_readme.py",
            "integration/test_order_writer.py",
            "integration/api/test_error_reasons.py",
            "integration/faults/test_control.py",
            "integration/faults/test_pages.py",
            "integration/testing/server/test_run.py",
            marks="not slow and not extended",
        )
    )


def test_the_check_finds_and_accepts_the_same_in_its_example(release):
    assert_kept(release.run_check("examples/ticket_shop"))
