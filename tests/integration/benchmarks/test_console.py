"""The benchmark of the console."""

import re

import pytest

from bench.harness.browser import CHROMIUM


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.skipif(CHROMIUM is None, reason="Chromium is not installed (Debian: chromium)")
def test_pages_and_their_updates_are_timed(output_of):
    output = output_of("bench.console --tables 2 --items 25 --turns 1 --seconds 0.1")
    assert re.search(r"(?s)page /requests: .*tab hidden: .*while open: .*killed node: ", output)
