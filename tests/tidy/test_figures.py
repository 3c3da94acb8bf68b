"""The figures of the README and the manual are those of the recorded run."""

import pytest

from bench.figures.pages import BLOCK, PAGES, TABLES, rendered
from bench.figures.record import RESULTS, read_record
from tests.support.sources import ROOT


@pytest.mark.parametrize("page", PAGES, ids=str)
def test_a_page_has_the_recorded_figures(page):
    text = (ROOT / page).read_text(encoding="utf-8")
    assert text == rendered(text, read_record(ROOT / RESULTS)), "Run `make generated`."


def test_each_block_stands_once():
    blocks = [name for page in PAGES for name in BLOCK.findall((ROOT / page).read_text(encoding="utf-8"))]
    assert sorted(blocks) == sorted(["method", "headline", *TABLES])
