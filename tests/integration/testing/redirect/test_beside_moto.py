"""Suites that use moto's buckets, or leave some tests to moto."""

import pytest

from tests.support.suites.running import PYTEST, run_suite

pytestmark = pytest.mark.extended


def test_buckets_and_markers_under_pytest(tmp_path):
    output = run_suite(tmp_path, *PYTEST, "--strict-markers", "--trizone", "beside_moto.py")
    assert "\n8 passed" in output, output
    assert "Warning: the object in/../../escaped of moto's bucket was not imported" in output


@pytest.mark.rotating
def test_the_decorator_under_unittest(tmp_path):
    output = run_suite(tmp_path, "trizone.unittest", "beside_moto.py")
    assert "Ran 3 tests" in output, output
    assert "\nOK\n" in output, output
