"""The choices that the shell's options make, and that its commands can change."""

from typing import Final, NamedTuple

FORMATS: Final = ("table", "json", "typed-json", "csv")


class ShellOptions(NamedTuple):
    """How results are written, whether reads are strongly consistent, and what a likely mistake stops.

    By default it stops only a write.
    """

    format: str
    is_consistent: bool
    ignores_warnings: bool = False
    fails_on_warning: bool = False
