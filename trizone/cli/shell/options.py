"""The choices that the shell's options make, and that its commands can change."""

from __future__ import annotations

from typing import Final, NamedTuple

FORMATS: Final = ("table", "json", "typed-json", "csv")


class ShellOptions(NamedTuple):
    """How results are written, and whether reads are strongly consistent where DynamoDB allows it."""

    format: str
    is_consistent: bool
