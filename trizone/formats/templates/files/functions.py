"""The Python and Node handlers of a template's triggers."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal, NamedTuple

from trizone.formats.templates import kinds
from trizone.formats.templates.document import members
from trizone.formats.templates.errors import TemplateError, TemplateLimitError
from trizone.formats.templates.files.function_code import ResourceCode, TemplateBuild
from trizone.formats.templates.files.reading import LoadedTemplate
from trizone.formats.templates.intrinsics import PENDING, function_of
from trizone.formats.templates.parameters import as_text
from trizone.formats.templates.stack import Deployed, StackTemplate

DEFAULT_TIMEOUT_S: Final = 3  # Lambda's
DEFAULT_MEMORY_MB: Final = 128


class TemplateHandler(NamedTuple):
    """With `inline_code`, the caller writes it to `index.py` or `index.js` in a folder of its own.

    `layers` has folders and zip files, each with its folder in /opt.
    """

    logical_id: str
    function_name: str
    folder: Path
    handler: str
    runtime: Literal["python", "node"]
    timeout_s: float
    environment: dict[str, str]
    inline_code: str | None
    triggers: tuple[str, ...]
    lambda_runtime: str
    memory_mb: int
    layers: list[tuple[Path, str]]
    build: TemplateBuild


def handlers(
    loaded: LoadedTemplate, template: StackTemplate, deployed: Deployed
) -> tuple[list[TemplateHandler], list[str]]:
    """Those that can run, and a sentence for each function, variable or layer that is left out."""
    triggers = defaultdict(list)
    for name, resource in template.resources.items():
        if resource.type == kinds.MAPPING:
            function = str(template.properties(name, deployed).get("FunctionName"))
            triggers[function.rpartition("function:")[2].partition(":")[0]].append(name)
    found, notes = list[TemplateHandler](), list[str]()
    for each in template.skipped:
        if each.type in kinds.FUNCTIONS and triggers:
            reader = _FunctionReader(template, each.logical_id, deployed, loaded.folder, notes)
            if (name := reader.name()) in triggers:
                try:
                    found.append(reader.handler(name, tuple(triggers.pop(name))))
                except TemplateError as error:
                    notes.append(f"The function {name} is not run. {error}")
    return found, notes + [
        f"The function {name} is not run, because the template does not define it." for name in triggers
    ]


class _FunctionReader:
    def __init__(
        self, template: StackTemplate, logical_id: str, deployed: Deployed, project: Path, notes: list[str]
    ) -> None:
        self._template, self._logical_id, self._deployed, self._notes = template, logical_id, deployed, notes
        self._code = ResourceCode(template, logical_id, deployed, project)

    def name(self) -> str:
        try:
            return str(self._template.value({"Ref": self._logical_id}, (), self._deployed))
        except TemplateError:
            return ""  # so no trigger names it either

    def handler(self, name: str, triggers: tuple[str, ...]) -> TemplateHandler:
        image = self._code.image()
        runtime = image.runtime if image else str(self._code.value("Runtime") or "a container image")
        handler = image.handler if image else self._code.value("Handler")
        if not runtime.startswith(("python", "nodejs")) or not isinstance(handler, str):
            raise self._error(f"Only Python and Node handlers can be run, and this is {runtime}.", "Runtime")
        timeout = as_text(self._code.value("Timeout") or DEFAULT_TIMEOUT_S)
        if not timeout.isdecimal() or not 0 < float(timeout) <= 900:
            raise self._error("The timeout must be 1 to 900 seconds.", "Timeout")
        inline = self._code.value("InlineCode") or self._code.value("Code", "ZipFile")
        folder = image.folder if image else self._code.base if inline else self._code.location()
        if image:
            self._notes.append(f"The function {self._logical_id} runs from {folder}, without its container image.")
        kind: Literal["python", "node"] = "python" if runtime.startswith("python") else "node"
        code = str(inline) if inline else None
        return TemplateHandler(
            self._logical_id,
            name,
            folder,
            handler,
            kind,
            float(timeout),
            self._log_variables() | self._environment(),
            code,
            triggers,
            runtime,
            self._memory_mb(),
            self._code.layers(self._notes),
            TemplateBuild() if inline or image else self._code.build(handler),
        )

    def _memory_mb(self) -> int:
        with suppress(TemplateError, ValueError):  # the handler is only told of it
            return int(as_text(self._code.value("MemorySize") or DEFAULT_MEMORY_MB))
        return DEFAULT_MEMORY_MB

    def _log_variables(self) -> dict[str, str]:
        """Return the variables by which Lambda passes `LoggingConfig` to the runtime."""
        with suppress(TemplateError):
            if self._code.value("LoggingConfig", "LogFormat") == "JSON":
                level = self._code.value("LoggingConfig", "ApplicationLogLevel") or "INFO"
                return {"AWS_LAMBDA_LOG_FORMAT": "JSON", "AWS_LAMBDA_LOG_LEVEL": as_text(level)}
        return {}

    def _error(self, reason: str, *path: str) -> TemplateError:
        return self._template.error(reason, self._logical_id, *path)

    def _environment(self) -> dict[str, str]:
        written = self._code.node("Environment", "Variables")
        if function_of(self._code.node("Environment")) or function_of(written):
            return {
                name: as_text(each)
                for name, each in members(members(self._code.value("Environment")).get("Variables")).items()
            }
        variables = {}
        for name in members(written):
            try:
                value = self._code.value("Environment", "Variables", name)
            except TemplateLimitError:
                raise
            except TemplateError as error:
                self._notes.append(f"The variable {name} is not set. {error}")
                continue
            if value is not None and value is not PENDING:
                variables[name] = as_text(value)
        return variables
