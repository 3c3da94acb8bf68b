"""The error that commands report to the user."""

from __future__ import annotations

__all__ = ["CommandError"]


class CommandError(Exception):
    """One plain sentence for the user.

    The command ends with `code`: 2 for bad settings, a taken port or a data directory in use, else 1.
    """

    def __init__(self, sentence: str, code: int = 2) -> None:
        super().__init__(sentence)
        self.code = code
