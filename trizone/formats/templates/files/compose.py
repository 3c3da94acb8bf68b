"""Reads the parameters that serverless-compose.yml gives to one of its services."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, Final

from trizone.formats.templates.document import members
from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import ProjectFiles

COMPOSE_FILES: Final = ("serverless-compose.yml", "serverless-compose.yaml")


def composed_parameters(folder: Path, stack_of: Callable[[Path], str]) -> dict[str, Any]:
    """Return the parameters of the service in `folder`, with `${SERVICE.Output}` written as `${cf:STACK.Output}`."""
    real = folder.resolve()
    for file in (each / name for each in real.parents[:3] for name in COMPOSE_FILES):
        with suppress(TemplateError):  # the parameters then stay unknown, and errors name them
            if os.path.isfile(file):
                return _parameters(real, file, cache(stack_of))
    return {}


def _parameters(folder: Path, file: Path, stack_of: Callable[[Path], str]) -> dict[str, Any]:
    services = members(members(ProjectFiles(file.parent, old_booleans=False).data(file.name)).get("services"))
    folders = {
        name: Path(os.path.normpath(file.parent / str(members(each).get("path")))) for name, each in services.items()
    }

    def output(match: re.Match[str]) -> str:
        return f"${{cf:{stack_of(folders[match[1]])}.{match[2]}}}" if match[1] in folders else match[0]

    own = next((members(services[name]) for name, path in folders.items() if path == folder), {})
    return {
        name: re.sub(r"\$\{([\w-]+)\.(\w+)\}", output, value) if isinstance(value, str) else value
        for name, value in members(own.get("params")).items()
    }
