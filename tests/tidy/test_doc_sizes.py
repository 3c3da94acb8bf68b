"""The README and the docs together stay short enough to read."""

from tests.support.sources import ROOT

WORDS_MAX = 150_000


def test_the_docs_stay_within_their_words():
    pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]
    words = [word for page in pages for word in page.read_text(encoding="utf-8").split() if any(map(str.isalnum, word))]
    assert len(words) <= WORDS_MAX, "Shorten or delete what readers need least."
