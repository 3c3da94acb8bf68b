"""Reads a template's file, and within bounds the files that it names."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from trizone.formats.templates.document import MAX_BYTES, TemplateDocument, parse
from trizone.formats.templates.errors import TemplateError, TemplateLimitError
from trizone.formats.templates.kinds import DATA_SUFFIXES

MAX_FILES: Final = 200
MAX_TOTAL_BYTES: Final = 4 * MAX_BYTES


@dataclass(frozen=True)
class LoadOptions:
    """`stack` chooses in a `cdk.out` folder. `stage`, `region` and `environment` are for Serverless's variables.

    So are `outputs`, which gives a stack's if it exists, and `composed`, the parameters from Serverless Compose.
    `sam_env` chooses an environment of samconfig.toml, and `seed` asks for the seeds of a service.
    `is_earlier_reading` reads that file and `.env` files as Trizone did up to 0.5. `endpoint` is for advice.
    """

    stack: str | None = None
    stage: str | None = None
    region: str | None = None
    account_id: str = "000000000000"
    parameters: Mapping[str, str] = field(default_factory=dict)
    environment: Mapping[str, str] = field(default_factory=dict)
    sam_env: str | None = None
    seed: bool = False
    reads_nested: bool = True
    outputs: Callable[[str], Mapping[str, str] | None] = lambda _stack: None
    composed: Mapping[str, Any] = field(default_factory=dict)
    is_earlier_reading: bool = False
    endpoint: str = "http://127.0.0.1:8000"


@dataclass(frozen=True)
class LoadedTemplate:
    """`body` and `parameters` are for the API. `document` has the same paths, with their files and lines.

    `seeds` has each table's name with a file of its items. It is None if the project has seeds that were not asked for.
    Unless it `has_settings`, the earlier reading gives the same.
    """

    body: str
    document: TemplateDocument
    name: str
    folder: Path
    parameters: Mapping[str, str]
    region: str | None = None
    tags: Mapping[str, str] = field(default_factory=dict)
    seeds: tuple[tuple[str, Path], ...] | None = ()
    has_settings: bool = False


def stack_name(text: str) -> str:
    """The nearest name that CloudFormation allows."""
    name = re.sub("[^A-Za-z0-9]+", "-", text).strip("-")
    return (name if name[:1].isalpha() else f"stack-{name}").rstrip("-")[:128]


def read_bytes(path: Path) -> bytes:
    """Enough to see that a file is too large, even in UTF-16."""
    try:
        with path.open("rb") as file:
            return file.read(2 * MAX_BYTES + 3)
    except (OSError, ValueError) as error:
        raise TemplateError(f"The file cannot be read: {getattr(error, 'strerror', error)}.", file=str(path)) from None


class ProjectFiles:
    """A template may name data files of its project: its Git repository, or else its folder or the current one."""

    def __init__(self, folder: Path, *, old_booleans: bool = True) -> None:
        self.folder = folder
        self.warnings: list[str] = []
        real = folder.resolve()
        home = Path(os.path.realpath(os.path.expanduser("~")))  # holds credentials, and may be a repository
        above = [each for each in (real, *real.parents[:-1]) if not home.is_relative_to(each)]
        current = Path.cwd() if Path.cwd() in above else real
        self.root = next((each for each in above if os.path.exists(each / ".git")), current)
        self._old_booleans = old_booleans
        self._read: dict[str, Any] = {}
        self._bytes = 0

    def beside(self, path: Path) -> ProjectFiles:
        """Return the same project's files, as the template at `path` names them."""
        files = ProjectFiles(path.parent, old_booleans=self._old_booleans)
        files.root = self.root
        return files

    def find(self, name: str) -> Path | None:
        """None unless it is a regular file."""
        if not os.path.isfile(path := self.folder / name):
            return None
        if not path.resolve().is_relative_to(self.root):
            raise TemplateError(f"{name} is outside the project {self.root}")
        return Path(os.path.normpath(path)) if os.path.realpath(os.path.normpath(path)) == str(path.resolve()) else path

    def data(self, name: str) -> Any:
        """None if there is no such file."""
        if not name.lower().endswith(DATA_SUFFIXES):
            raise TemplateError(f"{name} is not YAML or JSON, and no code is run")
        if name not in self._read:
            if (path := self.find(name)) is None:
                return None
            self._bytes += len(body := read_bytes(path))
            if len(self._read) >= MAX_FILES or self._bytes > MAX_TOTAL_BYTES:
                raise TemplateLimitError(
                    f"The template names more than {MAX_FILES} files or {MAX_TOTAL_BYTES:,} bytes."
                )
            document = parse(body, str(path), old_booleans=self._old_booleans)
            self.warnings += document.warnings
            self._read[name] = document.data
        return self._read[name]
