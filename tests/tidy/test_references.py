"""No file refers to notes, lists or folders outside the repository. Public sources may be cited by name or URL."""

import contextlib
import posixpath
import re

import pytest

from tests.support.sources import ROOT, repository_files

CLUE = re.compile(r"\.md|\.\./|§|case|issue")
"""Only lines with a clue are searched, which is much faster."""
URL = re.compile(r"https?://\S+")
PTH_LINE = re.compile(r"^.*\.pth\b.*$", re.MULTILINE)  # a path in a .pth file is relative to site-packages
PAGE = re.compile(r"\w[\w./-]*\.md\b")
PARENT_PATH = re.compile(r"(?<![\w./])(?:\.\./)+\w[\w./-]*")
SECTION = re.compile(r"§ ?\d+")
PUBLIC_SECTION = re.compile(r"(?:Raft|RFC \d+),? \(?§")
NUMBERED = re.compile(r"\b(?:cases?|issues?) #?\d+", re.IGNORECASE)
MATCH_ARM = re.compile(r"^ +case \d.*:$", re.MULTILINE)

WITH_BAD_EXAMPLES = ("tests/tidy/test_docs.py", "tests/tidy/test_references.py", "tests/tidy/test_site.py")


def _outside_references(path: str, text: str) -> list[str]:
    text = "\n".join(line for line in text.splitlines() if CLUE.search(line.lower()))
    text = PTH_LINE.sub("", URL.sub("", text))
    if path.endswith(".py"):
        text = MATCH_ARM.sub("", text)
    return [
        *(page for page in PAGE.findall(text) if not _exists(page)),
        *(target for target in PARENT_PATH.findall(text) if _leaves_repository(path, target)),
        *SECTION.findall(PUBLIC_SECTION.sub("", text)),
        *NUMBERED.findall(text),
    ]


def _exists(page: str) -> bool:
    return any(f"/{path}".endswith(f"/{page}") for path in repository_files())


def _leaves_repository(path: str, target: str) -> bool:
    return posixpath.normpath(posixpath.join(posixpath.dirname(path), target)).startswith("../")


def test_no_file_refers_to_anything_outside_the_repository() -> None:
    found = {}
    for path in repository_files():
        with contextlib.suppress(UnicodeDecodeError):
            text = (ROOT / path).read_text(encoding="utf-8")
            if path not in WITH_BAD_EXAMPLES and (references := _outside_references(path, text)):
                found[path] = references
    assert not found, "State the fact in place, or move it to a page in docs/."


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("# see notes.md", ["notes.md"]),
        ("# see docs/developing/architecture.md and https://example.com/notes.md", []),
        ("# see ../../notes/plan.txt", ["../../notes/plan.txt"]),
        ("# see ../docs/developing/architecture.md", []),
        ("# as planned (notes §5)", ["§5"]),
        ("# Raft §5.4.2 and RFC 9110 §12", []),
        ('"""Cases 3 and 4."""', ["Cases 3"]),
        ("x = 1  # case 7: see issue #8", ["case 7", "issue #8"]),
        ("match x:\n    case 7:\n        pass", []),
    ],
)
def test_the_check_finds_only_outside_references(text: str, expected: list[str]) -> None:
    assert _outside_references("router/example.py", text) == expected
