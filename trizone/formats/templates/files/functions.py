"""Finds the Lambda functions that a template attaches to streams, with all that is needed to run them locally.

A trigger is an event source mapping. Only Python and Node handlers can be run.
"""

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
_MAX_TIMEOUT_S: Final = 900


class TemplateHandler(NamedTuple):
    """A function's code and settings, with the logical ids of its `triggers`.

    If it has `inline_code`, the caller writes that to `index.py` or `index.js` in a folder of its own.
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
    """Return the handlers that can run, and a warning for each function, variable or layer that is left out.

    `deployed` looks up the values of the stack's deployed resources, such as a table's name in a variable.
    """
    triggers = defaultdict(list)
    for name, resource in template.resources.items():
        if resource.type == kinds.MAPPING:
            function = str(template.properties(name, deployed).get("FunctionName"))
            function_name = function.rpartition("function:")[2].partition(":")[0]  # it may be an ARN, or have an alias
            triggers[function_name].append(name)
    found: list[TemplateHandler] = []
    notes: list[str] = []
    for each in template.skipped:  # Trizone deploys no functions, so they are among the skipped resources
        if each.type in kinds.FUNCTIONS and triggers:
            reader = _FunctionReader(template, each.logical_id, deployed, loaded.folder, notes)
            if (name := reader.name()) in triggers:
                try:
                    found.append(reader.handler(name, tuple(triggers.pop(name))))
                except TemplateError as error:
                    notes.append(f"The function {name} is not run. {error}")
    for name in triggers:
        notes.append(f"The function {name} is not run, because the template does not define it.")
    return found, notes


class _FunctionReader:
    """The reader of one function's resource. It appends its warnings to `notes`."""

    def __init__(
        self, template: StackTemplate, logical_id: str, deployed: Deployed, project: Path, notes: list[str]
    ) -> None:
        self._template = template
        self._logical_id = logical_id
        self._deployed = deployed
        self._notes = notes
        self._code = ResourceCode(template, logical_id, deployed, project)

    def name(self) -> str:
        """Return the function's name, or "" if it cannot be evaluated."""
        try:
            return str(self._template.value({"Ref": self._logical_id}, (), self._deployed))
        except TemplateError:
            return ""  # so no trigger names it either

    def handler(self, name: str, triggers: tuple[str, ...]) -> TemplateHandler:
        """Return the function's code and settings. Raises TemplateError if it cannot be run."""
        image = self._code.image()
        runtime = image.runtime if image else str(self._code.value("Runtime") or "a container image")
        handler = image.handler if image else self._code.value("Handler")
        if not runtime.startswith(("python", "nodejs")) or not isinstance(handler, str):
            raise self._error(f"Only Python and Node handlers can be run, and this is {runtime}.", "Runtime")
        timeout = as_text(self._code.value("Timeout") or DEFAULT_TIMEOUT_S)
        if not timeout.isdecimal() or not 0 < float(timeout) <= _MAX_TIMEOUT_S:
            raise self._error(f"The timeout must be 1 to {_MAX_TIMEOUT_S} seconds.", "Timeout")
        inline = self._code.value("InlineCode") or self._code.value("Code", "ZipFile")
        if image:
            folder = image.folder
            self._notes.append(f"The function {self._logical_id} runs from {folder}, without its container image.")
        elif inline:
            folder = self._code.base
        else:
            folder = self._code.location()
        kind: Literal["python", "node"] = "python" if runtime.startswith("python") else "node"
        code = str(inline) if inline else None
        return TemplateHandler(
            logical_id=self._logical_id,
            function_name=name,
            folder=folder,
            handler=handler,
            runtime=kind,
            timeout_s=float(timeout),
            environment=self._log_variables() | self._environment(),
            inline_code=code,
            triggers=triggers,
            lambda_runtime=runtime,
            memory_mb=self._memory_mb(),
            layers=self._code.layers(self._notes),
            build=TemplateBuild() if inline or image else self._code.build(handler),
        )

    def _memory_mb(self) -> int:
        with suppress(TemplateError, ValueError):  # the size is not enforced, so a bad value need not stop the handler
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
        """Evaluate the environment variables, if possible one by one, so that an error loses only its own variable."""
        written = self._code.node("Environment", "Variables")
        # If an intrinsic function such as Fn::If computes the mapping, it can only be evaluated as a whole.
        if function_of(self._code.node("Environment")) or function_of(written):
            environment = members(self._code.value("Environment"))
            return {name: as_text(each) for name, each in members(environment.get("Variables")).items()}
        variables = {}
        for name in members(written):
            try:
                value = self._code.value("Environment", "Variables", name)
            except TemplateLimitError:
                raise
            except TemplateError as error:
                self._notes.append(f"The variable {name} is not set. {error}")
                continue
            if value is not None and value is not PENDING:  # PENDING: it needs a resource that is not deployed yet
                variables[name] = as_text(value)
        return variables
