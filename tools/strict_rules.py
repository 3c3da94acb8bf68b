#!/usr/bin/env python3
"""Writes the table in docs/using/strict.md from the list of rules in trizone/dynamo/strict.py."""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from trizone.dynamo.strict import StrictRule  # noqa: E402

TARGET = ROOT / "docs/using/strict.md"
HEAD = "| case | on AWS, and with `strict` | without `strict` | since |\n| --- | --- | --- | --- |\n"


def with_current_table(page: str) -> str:
    """Return the page with a row for each rule below the table's head."""
    before, _, rest = page.partition(HEAD)
    rows = "".join(f"| {rule.case} | {rule.on_aws} | {rule.otherwise} | {rule.since} |\n" for rule in StrictRule)
    return before + HEAD + rows + re.sub(r"\A(\|.*\n)*", "", rest)


if __name__ == "__main__":
    TARGET.write_text(with_current_table(TARGET.read_text(encoding="utf-8")), encoding="utf-8")
