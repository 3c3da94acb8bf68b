"""The docs are wrapped and indexed, and their links, make targets and files exist."""

import re

import pytest

from tests.support.doc_commands import cited_tests
from tests.support.sources import PACKAGES, ROOT, repository_files

COLUMNS = 120
INDEX = "docs/README.md"
LINK = re.compile(r"(?<!!)\[[^\]]*\]\(([^)\s]+)(?:\s+\"[^\"]*\")?\)")
FENCE = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
HEADING = re.compile(r"^#+ +(.*)$", re.MULTILINE)
MAKE = re.compile(r"(?:^|`|\$ )make ([a-z][a-z-]*)", re.MULTILINE)
TARGET = re.compile(r"^([a-z][a-z-]*):", re.MULTILINE)
FOLDERS = (*PACKAGES, "docs", "tests", "tools", "examples", "proto", "bench", "deploy", ".ci")
PLACE = re.compile(r"`((?:" + "|".join(map(re.escape, FOLDERS)) + r")/[\w./-]*)`")

DOCS = [path for path in repository_files() if path.endswith(".md")]


def _read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def _anchors(path: str) -> set[str]:
    """Anchors of a page's headings, made as GitHub makes them."""
    headings = HEADING.findall(FENCE.sub("", _read(path)))
    return {re.sub(r"[^\w\- ]", "", heading.lower()).strip().replace(" ", "-") for heading in headings}


def _is_broken(page: str, link: str) -> bool:
    if re.match(r"[a-z]+:", link):
        return False
    target, _, anchor = link.partition("#")
    file = (ROOT / page).parent / target if target else ROOT / page
    if not file.exists():
        return True
    return bool(anchor) and anchor not in _anchors(str(file.resolve().relative_to(ROOT)))


@pytest.mark.parametrize("page", DOCS)
def test_links_resolve(page: str) -> None:
    links = LINK.findall(FENCE.sub("", _read(page)))
    assert not [link for link in links if _is_broken(page, link)]


@pytest.mark.parametrize("page", DOCS)
def test_make_targets_exist(page: str) -> None:
    targets = set(TARGET.findall(_read("Makefile")))
    assert set(MAKE.findall(_read(page))) <= targets


@pytest.mark.parametrize("page", DOCS)
def test_places_exist(page: str) -> None:
    assert not [place for place in PLACE.findall(_read(page)) if not (ROOT / place).exists()]


def test_the_guarantees_name_tests_of_the_files_that_they_link() -> None:
    page = _read("docs/running/guarantees.md")
    cited = cited_tests(page)
    assert len(cited) > 50
    assert not [(path, name) for path, name in cited if f"def {name}(" not in _read(path)]


def test_the_checks_see_what_is_wrong() -> None:
    assert _is_broken("README.md", "docs/no-such-page.md")
    assert _is_broken("README.md", "README.md#no-such-heading")
    assert MAKE.findall("run `make nonsense` first") == ["nonsense"]
    assert PLACE.findall("see `router/nothing.py`") == ["router/nothing.py"]


def _wide_lines(text: str) -> list[str]:
    """Prose lines over the limit. Code blocks and table rows cannot be wrapped."""
    return [line for line in FENCE.sub("", text).splitlines() if len(line) > COLUMNS and line.lstrip()[:1] != "|"]


def test_prose_is_wrapped() -> None:
    assert not {page: lines for page in DOCS if (lines := _wide_lines(_read(page)))}


def test_only_prose_counts_as_too_wide() -> None:
    wide = "x" * 121
    assert _wide_lines(f"{wide}\n{wide[1:]}\n| {wide} |\n  ```sh\n  {wide}\n  ```\n") == [wide]


def test_every_decision_is_listed_with_its_title() -> None:
    records = sorted((ROOT / "docs/developing/decisions").glob("[0-9]*.md"))
    index = _read("docs/developing/decisions/README.md")
    titles = [(HEADING.findall(record.read_text(encoding="utf-8"))[0], record.name) for record in records]
    assert re.findall(r"^- \[(.*)\]\((.*)\)$", index, re.MULTILINE) == titles
    numbers = sorted([record.name[:4] for record in records] + re.findall(r"(\d{4}) is unused", index))
    assert numbers == [f"{number + 1:04}" for number in range(len(numbers))]


def test_the_readme_leads_to_an_index_of_every_page() -> None:
    pages = {page for page in DOCS if page.startswith("docs/") and not page.startswith("docs/developing/decisions/0")}
    assert pages - {INDEX} <= {f"docs/{link}" for link in LINK.findall(_read(INDEX))}
    assert INDEX in LINK.findall(_read("README.md"))


def test_the_architecture_names_every_folder_of_the_services_and_tools() -> None:
    parents = ("router", "storagenode", "autoadmin", "trizone/toolkit", "trizone/testing", "trizone/*_tools")
    folders = [init.parent.relative_to(ROOT) for parent in parents for init in ROOT.glob(f"{parent}/*/__init__.py")]
    page = _read("docs/developing/architecture.md")
    assert folders
    assert not [folder for folder in folders if f"`{folder}/" not in page]


def test_the_javascript_page_shows_the_text_of_the_examples() -> None:
    snippets = re.findall(r"```js\n(.*?)```", (ROOT / "docs/using/javascript-tests.md").read_text(), re.DOTALL)
    texts = {path: path.read_text() for path in ROOT.glob("examples/javascript/*/*") if path.is_file()}
    assert not [snippet for snippet in snippets if not any(text.startswith(snippet) for text in texts.values())]
    assert not [path for path, text in texts.items() if path.name.startswith("trizone") and text not in snippets]
