"""The choices that the shell's options make, and that its commands can change."""

from typing import Final, NamedTuple

FORMATS: Final = ("table", "json", "typed-json", "csv")


class ShellOptions(NamedTuple):
    """How results are written, whether reads are strongly consistent, and whether a warning stops a statement."""

    format: str
    is_consistent: bool
    fails_on_warning: bool = False
