"""The error of a template, and the bound on the work that one may cause."""

from __future__ import annotations

from typing import Final, TypeAlias

TemplatePath: TypeAlias = tuple[str | int, ...]
MAX_STEPS: Final = 400_000  # 500 tables with 20 indexes each take about half of it
CHARACTERS_PER_STEP: Final = 32


class TemplateError(Exception):
    """What is wrong, and where. A `line` of 0 is not known."""

    def __init__(self, reason: str, path: TemplatePath = (), file: str = "", line: int = 0) -> None:
        super().__init__(reason)
        self.reason, self.path, self.file, self.line = reason, path, file, line

    @property
    def logical_id(self) -> str:
        return str(self.path[1]) if len(self.path) > 1 and self.path[0] == "Resources" else ""

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}" if self.file and self.line else self.file
        place = place or (f"line {self.line}" if self.line else "")
        steps = self.path[1:] if self.logical_id else self.path
        path = "".join(f"[{each}]" if isinstance(each, int) else f".{each[:255]}" for each in steps).removeprefix(".")
        return ": ".join(filter(None, (place, path, self.reason)))


class UnknownValueError(TemplateError):
    """A value that only AWS or the user has. A parameter called `name`, if there is one, stands in for it."""

    def __init__(self, name: str, source: str, path: TemplatePath) -> None:
        advice = f"; give its value as the parameter {name}" if name else ""
        super().__init__(f"{source}{advice}.", path)
        self.name, self.source = name, source


class NotATemplateError(TemplateError):
    """The file is well-formed, but of another kind."""


class TemplateLimitError(TemplateError):
    """Ends the reading, even of a part that would otherwise be passed over."""


class WorkAllowance:
    """Counts steps, so that a small template cannot take much time or memory."""

    def __init__(self, steps: int = MAX_STEPS) -> None:
        self._left = steps

    def spend(self, path: TemplatePath, steps: int = 1, characters: int = 0) -> None:
        self._left -= steps + characters // CHARACTERS_PER_STEP
        if self._left < 0:
            raise TemplateLimitError("The template takes too much work to resolve; simplify or split it.", path)
