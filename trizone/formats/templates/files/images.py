"""Finds the runtime, handler and source of a function whose Dockerfile builds on one of Lambda's base images."""

from __future__ import annotations

import json
import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from trizone.formats.templates.errors import TemplateError
from trizone.formats.templates.files.reading import read_bytes

_BASE: Final = re.compile(r"(?:/lambda/|amazon/aws-lambda-)(python|nodejs)\b(?::(3\.\d+|\d+))?")


class ImageSource(NamedTuple):
    """`runtime` is written as Lambda's `Runtime`, without a version if the image's tag has none."""

    runtime: str
    handler: str
    folder: Path


class _Stage(NamedTuple):
    base: str
    command: str = ""


def image_source(context: Path, dockerfile: str, command: str) -> ImageSource:
    """Return what the image would run. The template's `command` wins over the file's. Raises TemplateError."""
    if not os.path.isfile(path := context / dockerfile):
        raise TemplateError(f"It is a container image, and there is no {path}.")
    stage, stages, copied = _Stage(""), dict[str, _Stage](), list[Path]()
    name = ""
    for line in re.sub(r"\\[ \t\r]*\n", " ", read_bytes(path).decode("utf-8-sig", "replace")).splitlines():
        instruction, words = _parsed(line)
        if instruction == "FROM" and words:
            stage, name = stages.get(words[0].lower(), _Stage(words[0])), "".join(words[2:]).lower()
        elif instruction == "CMD" and words:
            stage = stage._replace(command=words[0])
        elif instruction in ("COPY", "ADD"):
            copied += (context / each.lstrip("/") for each in words[:-1])
        stages[name] = stage
    if not (base := _BASE.search(stage.base)) or not (handler := command or stage.command):
        raise TemplateError(
            "A container image runs only if it builds on Lambda's image for Python or Node and names a handler;"
            " run this one with --handler instead of --stack."
        )
    kind, version = base[1], base[2] or ""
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
    """Return the first copied folder, or folder of a copied file, that has the handler's module; else the first."""
    module = handler.rpartition(".")[0]
    suffixes = (".py",) if kind == "python" else (".js", ".mjs", ".cjs", ".ts")
    names = [(module.replace(".", "/") if kind == "python" else module) + suffix for suffix in suffixes]
    folders = dict.fromkeys(each if os.path.isdir(each) else each.parent for each in copied)
    return next((each for each in folders if any(os.path.isfile(each / name) for name in names)), copied[0])
