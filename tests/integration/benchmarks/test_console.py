"""The benchmark of the console."""

import re

import pytest

from tests.support.programs import needs


@pytest.mark.slow
@pytest.mark.timeout(300)
@needs("chromium")
def test_pages_and_their_updates_are_timed(output_of):
    output = output_of("bench.console --tables 2 --items 25 --turns 1 --seconds 0.1")
    assert re.search(r"(?s)page /requests: .*tab hidden: .*while open: .*killed node: ", output)
