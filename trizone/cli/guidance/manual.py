"""`trizone manual`, which shows the pages of the manual that came with this installation."""

import argparse
import difflib
import pydoc
import re
from pathlib import Path, PurePosixPath
from typing import Final

from trizone.errors import CommandError
from trizone.toolkit.terminal.arguments import Parser

CONTENTS: Final = "README"
_CODE_OR_HEADING: Final = re.compile(r"(?ms)^ *```.*?^ *```|^(?P<level>#+) (?P<title>[^\n]+)")


def define_manual(command: Parser) -> None:
    """Define `trizone manual`."""
    command.add_argument(
        "page",
        nargs="?",
        metavar="PAGE",
        help="a page's name or link, with #SECTION for only that section (default: the contents)",
    )
    command.set_defaults(run=_show)


def _show(arguments: argparse.Namespace) -> None:
    text = read_page(arguments.page or CONTENTS)
    if not arguments.page:
        text += f"\nRun 'trizone manual PAGE' with a name such as getting-started. The files are in {_folder()}.\n"
    pydoc.pager(text)


def _folder() -> Path:
    """Return the folder of the pages. A wheel has them in the package, and a clone beside it."""
    package = Path(__file__).resolve().parents[2]
    return package / "manual" if (package / "manual").is_dir() else package.with_name("docs")


def read_page(link: str) -> str:
    """Return the Markdown of a page or section. Raises CommandError.

    `link` is a name such as "disks", or a link as the pages and alerts have them: "../running/disks.md#repair".
    """
    name, _, anchor = link.partition("#")
    wanted = tuple(part for part in PurePosixPath(name.removesuffix(".md")).parts if part not in ("..", "docs"))
    folder = _folder()
    pages = {path.relative_to(folder).with_suffix("").parts: path for path in folder.rglob("*.md")}
    found = [parts for parts in pages if parts[-len(wanted) :] == wanted]
    if not found:
        similar = difflib.get_close_matches(PurePosixPath(name).stem, sorted({parts[-1] for parts in pages}))
        advice = f"Did you mean {' or '.join(similar)}?" if similar else "'trizone manual' lists them."
        raise CommandError(f"The manual has no page {name!r}. {advice}")
    text = pages[min(found, key=len)].read_text(encoding="utf-8")
    return _section(text, anchor) if anchor else text


def _section(text: str, anchor: str) -> str:
    """Return the section with this anchor, including its subsections. Raises CommandError."""
    headings = [each for each in _CODE_OR_HEADING.finditer(text) if each["level"]]
    anchors = [_anchor(each["title"]) for each in headings]
    if anchor not in anchors:
        raise CommandError(f"That page has no section {anchor!r}. It has {', '.join(anchors)}.")
    own, *later = headings[anchors.index(anchor) :]
    end = next((each.start() for each in later if len(each["level"]) <= len(own["level"])), len(text))
    return text[own.start() : end].rstrip() + "\n"


def _anchor(title: str) -> str:
    """Return a heading's anchor, as GitHub makes it."""
    return re.sub(r"[^\w\- ]", "", title.lower()).strip().replace(" ", "-")
