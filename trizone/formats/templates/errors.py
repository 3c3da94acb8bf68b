"""The errors in CloudFormation templates, and the limit on the work of resolving a template."""

from typing import Final

type TemplatePath = tuple[str | int, ...]
"""The keys and indexes that lead from a template's root to a value."""
MAX_STEPS: Final = 400_000  # 500 tables with 20 indexes each take about half of it
CHARACTERS_PER_STEP: Final = 32


class TemplateError(Exception):
    """An error in a template, with its location. `line` is 0 if it is not known."""

    def __init__(self, reason: str, path: TemplatePath = (), file: str = "", line: int = 0) -> None:
        super().__init__(reason)
        self.reason = reason
        self.path = path
        self.file = file
        self.line = line

    @property
    def logical_id(self) -> str:
        """The resource that has the error, or "" if the error is in another section."""
        return str(self.path[1]) if len(self.path) > 1 and self.path[0] == "Resources" else ""

    def __str__(self) -> str:
        place = self.file
        if self.line:
            place = f"{self.file}:{self.line}" if self.file else f"line {self.line}"
        steps = self.path[1:] if self.logical_id else self.path
        path = "".join(f"[{each}]" if isinstance(each, int) else f".{each[:255]}" for each in steps).removeprefix(".")
        return ": ".join(filter(None, (place, path, self.reason)))


class UnknownValueError(TemplateError):
    """A value that only AWS or the user has. `source` says where it would come from.

    Unless `name` is empty, the user can supply the value as a parameter of that name.
    """

    def __init__(self, name: str, source: str, path: TemplatePath) -> None:
        advice = f"; give its value as the parameter {name}" if name else ""
        super().__init__(f"{source}{advice}.", path)
        self.name = name
        self.source = source


class NotATemplateError(TemplateError):
    """The file is well-formed, but of another kind."""


class TemplateLimitError(TemplateError):
    """A limit on size or work is exceeded. This is fatal even in a part whose other errors are ignored."""


class WorkAllowance:
    """A budget of steps, so that a small template cannot take much time or memory."""

    def __init__(self, steps: int = MAX_STEPS) -> None:
        self._left = steps

    def spend(self, path: TemplatePath, steps: int = 1, characters: int = 0) -> None:
        """Charge for the work on the value at `path`. Raises TemplateLimitError once the budget is exceeded."""
        self._left -= steps + characters // CHARACTERS_PER_STEP
        if self._left < 0:
            raise TemplateLimitError("The template takes too much work to resolve; simplify or split it.", path)
