"""Reads the parameters that serverless-compose.yml gives to one of its services."""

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
_MAX_LEVELS_UP: Final = 3


def composed_parameters(folder: Path, stack_of: Callable[[Path], str]) -> dict[str, Any]:
    """Return the parameters of the service in `folder`, with `${SERVICE.Output}` written as `${cf:STACK.Output}`.

    `stack_of` returns the stack's name for a service's folder.
    """
    real = folder.resolve()
    candidates = [parent / name for parent in real.parents[:_MAX_LEVELS_UP] for name in COMPOSE_FILES]
    for file in candidates:
        with suppress(TemplateError):  # the parameters then stay unknown, and errors name them
            if os.path.isfile(file):
                return _parameters(real, file, cache(stack_of))
    return {}


def _parameters(folder: Path, file: Path, stack_of: Callable[[Path], str]) -> dict[str, Any]:
    """Return the parameters that one Compose file gives to the service in `folder`."""
    data = ProjectFiles(file.parent, old_booleans=False).data(file.name)
    services = members(members(data).get("services"))
    folders = {
        name: Path(os.path.normpath(file.parent / str(members(each).get("path")))) for name, each in services.items()
    }

    def output(match: re.Match[str]) -> str:
        service, key = match.groups()
        if service not in folders:
            return match[0]
        stack = stack_of(folders[service])
        return f"${{cf:{stack}.{key}}}"

    own = next((members(services[name]) for name, path in folders.items() if path == folder), {})
    return {
        name: re.sub(r"\$\{([\w-]+)\.(\w+)\}", output, value) if isinstance(value, str) else value
        for name, value in members(own.get("params")).items()
    }
