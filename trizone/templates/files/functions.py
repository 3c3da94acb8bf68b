"""The Python and Node handlers of a template's triggers."""

from __future__ import annotations

import os
from collections import defaultdict
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

from trizone.templates import kinds
from trizone.templates.document import members
from trizone.templates.errors import TemplateError, TemplateLimitError
from trizone.templates.files.reading import LoadedTemplate
from trizone.templates.intrinsics import PENDING, function_of
from trizone.templates.parameters import as_text
from trizone.templates.stack import Deployed, StackTemplate

DEFAULT_TIMEOUT_S: Final = 3  # Lambda's


class TemplateHandler(NamedTuple):
    """With `inline_code`, the caller writes it to `index.py` or `index.js` in a folder of its own."""

    logical_id: str
    function_name: str
    folder: Path
    handler: str
    runtime: Literal["python", "node"]
    timeout_s: float
    environment: dict[str, str]
    inline_code: str | None
    triggers: tuple[str, ...]


def handlers(
    loaded: LoadedTemplate, template: StackTemplate, deployed: Deployed
) -> tuple[list[TemplateHandler], list[str]]:
    """Those that can run, and a sentence for each function or variable that is left out."""
    triggers = defaultdict(list)
    for name, resource in template.resources.items():
        if resource.type == kinds.MAPPING:
            function = str(template.properties(name, deployed).get("FunctionName"))
            triggers[function.rpartition("function:")[2].partition(":")[0]].append(name)
    found, notes = list[TemplateHandler](), list[str]()
    for each in template.skipped:
        if each.type in kinds.FUNCTIONS and triggers:
            reader = _FunctionReader(template, each.logical_id, deployed, notes)
            if (name := reader.name()) in triggers:
                try:
                    found.append(reader.handler(name, loaded.folder, tuple(triggers.pop(name))))
                except TemplateError as error:
                    notes.append(f"The function {name} is not run. {error}")
    return found, notes + [
        f"The function {name} is not run, because the template does not define it." for name in triggers
    ]


class _FunctionReader:
    def __init__(self, template: StackTemplate, logical_id: str, deployed: Deployed, notes: list[str]) -> None:
        self._template, self._logical_id, self._deployed, self._notes = template, logical_id, deployed, notes
        self._resource = template.processed["Resources"][logical_id]

    def name(self) -> str:
        try:
            return str(self._template.value({"Ref": self._logical_id}, (), self._deployed))
        except TemplateError:
            return ""  # so no trigger names it either

    def handler(self, name: str, base: Path, triggers: tuple[str, ...]) -> TemplateHandler:
        runtime, handler = str(self._value("Runtime") or "a container image"), self._value("Handler")
        if not runtime.startswith(("python", "nodejs")) or not isinstance(handler, str):
            raise self._error(f"Only Python and Node handlers can be run, and this is {runtime}.", "Runtime")
        timeout = as_text(self._value("Timeout") or DEFAULT_TIMEOUT_S)
        if not timeout.isdecimal() or not 0 < float(timeout) <= 900:
            raise self._error("The timeout must be 1 to 900 seconds.", "Timeout")
        inline = self._value("InlineCode") or self._value("Code", "ZipFile")
        folder = base if inline else self._folder(base)
        kind: Literal["python", "node"] = "python" if runtime.startswith("python") else "node"
        code = str(inline) if inline else None
        return TemplateHandler(
            self._logical_id, name, folder, handler, kind, float(timeout), self._environment(), code, triggers
        )

    def _error(self, reason: str, *path: str) -> TemplateError:
        return self._template.error(reason, self._logical_id, *path)

    def _node(self, *path: str) -> Any:
        node = self._resource.get("Properties")
        for step in path:
            node = members(node).get(step)
        return node

    def _value(self, *path: str) -> Any:
        return self._template.value(
            self._node(*path), ("Resources", self._logical_id, "Properties", *path), self._deployed
        )

    def _folder(self, base: Path) -> Path:
        member = "CodeUri" if self._resource["Type"] == kinds.SAM_FUNCTION else "Code"
        written, key = self._node(member), self._node("Code", "S3Key")
        if isinstance(asset := members(self._resource.get("Metadata")).get("aws:asset:path"), str):
            return base / asset
        if isinstance(key, str):  # CDK names an asset's folder after its hash, and stages share the top folder's
            for folder in (base, base.parent):
                if os.path.isdir(found := folder / f"asset.{key.removesuffix('.zip')}"):
                    return found
        location = self._value(member) if function_of(written) else written or "."
        if not isinstance(location, str) or "://" in location or location.endswith((".zip", ".jar")):
            raise self._error("Its code is in S3 or an archive, not in a folder.", member)
        return base / location.replace("\\", "/")

    def _environment(self) -> dict[str, str]:
        written = self._node("Environment", "Variables")
        if function_of(self._node("Environment")) or function_of(written):
            return {
                name: as_text(each)
                for name, each in members(members(self._value("Environment")).get("Variables")).items()
            }
        variables = {}
        for name in members(written):
            try:
                value = self._value("Environment", "Variables", name)
            except TemplateLimitError:
                raise
            except TemplateError as error:
                self._notes.append(f"The variable {name} is not set. {error}")
                continue
            if value is not None and value is not PENDING:
                variables[name] = as_text(value)
        return variables
