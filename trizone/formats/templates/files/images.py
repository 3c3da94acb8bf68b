"""Finds the runtime, handler and source of a function whose Dockerfile builds on one of Lambda's base images."""

import json
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import read_text

_BASE: Final = re.compile(r"(?:/lambda/|amazon/aws-lambda-)(python|nodejs)\b(?::(3\.\d+|\d+))?")


class ImageSource(NamedTuple):
    """The code that an image would run. `runtime` is as in Lambda, without a version if the image's tag has none."""

    runtime: str
    handler: str
    folder: Path


class _Stage(NamedTuple):
    """A build stage of a Dockerfile: its base image, and the first word of its CMD."""

    base: str
    command: str = ""


def image_source(context: Path, dockerfile: str, command: str) -> ImageSource:
    """Return what the image would run. The template's `command` wins over the file's. Raises TemplateError."""
    path = context / dockerfile
    if not os.path.isfile(path):
        raise TemplateError(f"It is a container image, and there is no {path}.")
    text = re.sub(r"\\[ \t]*\n", " ", read_text(path))  # join continued lines
    stages: dict[str, _Stage] = {}
    copied: list[Path] = []
    stage = _Stage("")
    name = ""
    for line in text.splitlines():
        instruction, words = _parsed(line)
        if instruction == "FROM" and words:
            # FROM BASE [AS NAME], where BASE is an image or an earlier stage.
            stage = stages.get(words[0].lower(), _Stage(words[0]))
            name = "".join(words[2:]).lower()
        elif instruction == "CMD" and words:
            stage = stage._replace(command=words[0])
        elif instruction in ("COPY", "ADD"):
            copied += (context / each.lstrip("/") for each in words[:-1])
        stages[name] = stage
    base = _BASE.search(stage.base)
    handler = command or stage.command
    if not base or not handler:
        raise TemplateError(
            "A container image runs only if it builds on Lambda's image for Python or Node and names a handler;"
            " run this one with --handler instead of --stack."
        )
    kind = base[1]
    version = base[2] or ""
    runtime = f"{kind}{version}.x" if kind == "nodejs" and version else kind + version
    return ImageSource(runtime, handler, _folder_with(handler, kind, [context, *copied]))


def _parsed(line: str) -> tuple[str, list[str]]:
    """Return a line's instruction and its arguments, without its flags."""
    instruction, *words = line.split() or [""]
    words = [each for each in words if not each.startswith("--")]
    if words and words[0].startswith("["):
        with suppress(ValueError, RecursionError):
            words = list(map(str, json.loads(" ".join(words))))
    return instruction.upper(), words


def _folder_with(handler: str, kind: str, copied: list[Path]) -> Path:
    """Return the local folder that has the handler's module, or else the build context.

    `copied` has the build context first, and then the files and folders that the Dockerfile copies.
    """
    module = handler.rpartition(".")[0]
    if kind == "python":
        names = [module.replace(".", "/") + ".py"]
    else:
        names = [module + suffix for suffix in (".js", ".mjs", ".cjs", ".ts")]
    folders = dict.fromkeys(each if os.path.isdir(each) else each.parent for each in copied)
    for folder in folders:
        if any(os.path.isfile(folder / name) for name in names):
            return folder
    return copied[0]
