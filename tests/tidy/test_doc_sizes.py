"""The README and the users' manual stay short. Words are counted as `wc -w` counts them."""

import pytest

from tests.support.sources import ROOT


@pytest.mark.parametrize(
    ("patterns", "words_max"), [("README.md", 900), ("docs/using/**/*.md docs/running/**/*.md", 50_000)]
)
def test_pages_stay_within_their_words(patterns, words_max):
    pages = [page for pattern in patterns.split() for page in ROOT.glob(pattern)]
    assert 0 < sum(len(page.read_text(encoding="utf-8").split()) for page in pages) <= words_max
