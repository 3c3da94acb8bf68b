"""The README and each page of the users' manual stay short."""

import re

import pytest

from bench.figures.pages import BLOCK
from tests.support.sources import ROOT
from tools import command_table, configuration, strict_rules

README_WORDS_MAX = 900
PAGE_WORDS_MAX = 2_000
GENERATED_TABLES = {
    command_table.TARGET: command_table.HEAD,
    strict_rules.TARGET: strict_rules.HEAD,
    configuration.TARGET: "| setting |",
}
"""By page, how the tables begin that `make generated` writes."""


def prose_words(text, generated_head=None):
    """Count the words outside code, links' targets, generated figures and tables that begin with `generated_head`."""
    text = BLOCK.sub("", text)
    text = re.sub(r"(?ms)^ *```.*?^ *```", "", text)
    if generated_head:
        text = re.sub(rf"(?m)^(?={re.escape(generated_head)})(\|.*\n)+", "", text)
    text = re.sub(r"`[^`]*`|\]\([^)]*\)", "", text)
    return sum(any(map(str.isalnum, word)) for word in text.split())


def test_the_readme_stays_within_its_words():
    assert prose_words((ROOT / "README.md").read_text(encoding="utf-8")) <= README_WORDS_MAX


def test_each_page_of_the_manual_stays_within_its_words():
    pages = [*ROOT.glob("docs/using/**/*.md"), *ROOT.glob("docs/running/**/*.md")]
    words = {page: prose_words(page.read_text(encoding="utf-8"), GENERATED_TABLES.get(page)) for page in pages}
    assert words
    assert not {page: count for page, count in words.items() if count > PAGE_WORDS_MAX}, "Split the page by topic."


@pytest.mark.parametrize(
    "text",
    [
        "# One\n\n- two [three](#target)\n",
        "One `a b` two\n\n```sh\nc d\n```\n\nthree\n",
        "One two\n\n<!-- figures: data -->\na b\n<!-- end of figures -->\n\nthree\n",
        "| made |\n| --- |\n| a b |\n\n| one |\n| --- |\n| two three |\n",
    ],
)
def test_only_prose_counts(text):
    assert prose_words(text, "| made |") == 3
