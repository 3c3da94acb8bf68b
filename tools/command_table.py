#!/usr/bin/env python3
"""Writes the table of commands in docs/using/commands.md from the parser."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from trizone.__main__ import GROUPS  # noqa: E402

TARGET = ROOT / "docs/using/commands.md"
HEAD = "| command | purpose |\n| --- | --- |\n"


def _rows() -> Iterator[str]:
    for title, group in GROUPS.items():
        yield f"| **{title}** | |\n"
        yield from (f"| `{name}` | {summary} |\n" for name, summary in group.items())


def with_current_table(page: str) -> str:
    """Return the page with a row for each command below the table's head."""
    before, _, rest = page.partition(HEAD)
    return before + HEAD + "".join(_rows()) + re.sub(r"\A(\|.*\n)*", "", rest)


if __name__ == "__main__":
    TARGET.write_text(with_current_table(TARGET.read_text(encoding="utf-8")), encoding="utf-8")
