"""Each section of `make figures` measures something, and fills its tables."""

import pytest

from bench.figures.pages import BLOCK, PAGES, TABLES
from bench.figures.record import RESULTS, read_record
from bench.figures.running import FAILED, SECTIONS
from tests.support.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(400)]

WITH_DASHES = {"background", "emulators", "data"}
"""A calm cluster moves no bytes, dynalite has no transactions, and not every device counts its writes."""


@pytest.mark.parametrize("name", SECTIONS)
def test_a_tiny_section_fills_its_tables_outside_the_docs(name, output_of, tmp_path):
    recorded = (ROOT / RESULTS).read_bytes()
    output_of(f"bench.figures.__main__ --tiny --only {name} --out {tmp_path}", has_target=True)
    assert (ROOT / RESULTS).read_bytes() == recorded
    problem = read_record(tmp_path / RESULTS).sections[name].problem
    assert problem != FAILED
    if problem:
        pytest.skip(problem)
    pages = "".join((tmp_path / page).read_text(encoding="utf-8") for page in PAGES)
    blocks = {found[1]: found[0] for found in BLOCK.finditer(pages)}
    for block in (block for block, (section, _) in TABLES.items() if section == name):
        assert blocks[block].count("\n| ") >= 4, "a head, its rule and two rows"
        assert name in WITH_DASHES or "–" not in blocks[block]
