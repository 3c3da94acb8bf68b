"""Finds the Lambda handlers of a deployed template, for `trizone trigger run --stack`.

The local template says where each function's code is. The deployed stack supplies the tables' names, and the event
source mappings ("triggers") that connect their streams to the functions.
"""

import argparse
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any, Final

from trizone.cli.stacks.actions import say, source_of
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.errors import ClientError, CommandError, SetupError
from trizone.formats.templates import kinds
from trizone.formats.templates.files.functions import TemplateHandler, handlers
from trizone.formats.templates.files.project import fingerprints, project_folder
from trizone.formats.templates.files.reading import ProjectFiles
from trizone.formats.templates.files.samconfig import find_config, unused_settings
from trizone.formats.templates.names import LocalTable
from trizone.formats.templates.stack import PENDING, StackTemplate, TemplateError
from trizone.testing.handlers.attachment import function_of, stream_of, table_of
from trizone.testing.handlers.definition import RESERVED_VARIABLES, Handler, find_handler
from trizone.testing.handlers.follower import Subscription
from trizone.testing.handlers.interpreters import project_packages, python_for_function
from trizone.testing.handlers.launch import node_libraries
from trizone.testing.handlers.layers import Layer, open_layer
from trizone.testing.handlers.sources import SUFFIXES, Build, choose_code, entry_point, handler_file
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.client.stacks import REVIEW, StackClient, is_from_elsewhere, remembered_parameters, scope_of

_DEPLOYED: Final = ("CREATE_COMPLETE", "UPDATE_COMPLETE", "UPDATE_ROLLBACK_COMPLETE")


def stack_triggers(
    arguments: argparse.Namespace, router: RouterClient, scratch: Path, layers: Sequence[Layer]
) -> list[tuple[Handler, Subscription, str]]:
    """Return each trigger with its function's logical id, and print which cannot run.

    Inline code and zipped layers go to `scratch`. Every function gets `layers` after its own.
    """
    try:
        found = list(_DeployedTemplate(arguments, router, layers).triggers(scratch))
    except TemplateError as error:
        raise CommandError(str(error), code=1) from None
    except ApiError as error:
        raise client_error(error) from None
    if not found:
        which = f" of the function {arguments.function}" if arguments.function else ""
        raise CommandError(f"The stack has no trigger{which} whose handler can run here.", code=1)
    return found


class _DeployedTemplate:
    """A local template, evaluated with the parameters and resources of its deployed stack."""

    def __init__(self, arguments: argparse.Namespace, router: RouterClient, layers: Sequence[Layer]) -> None:
        self._added_layers = layers
        self._arguments = arguments
        self._router = router
        client = StackClient(router)
        self._resolve(client)
        # Projects may share a default stack name. Fingerprints identify the folder from which a stack was deployed.
        if not arguments.name and is_from_elsewhere(self._stack, fingerprints(self._loaded.folder)):
            self._check_project(client)

    def _check_project(self, client: StackClient) -> None:
        """Raise CommandError if a deployment would call the stack another project's. Otherwise only warn."""
        name = self._scope.name
        is_foreign = False
        if self._stack["StackStatus"] in _DEPLOYED:  # for other states, a plan waits or deletes the stack
            with suppress(ClientError), client.planned(source_of(self._arguments)) as proposed:
                is_foreign = proposed.is_foreign
        advice = f"Give the --name of this project's stack, or --name {name} if this is the one."
        if is_foreign:
            cause = f"The stack {name} appears to be another project's, and the handlers would take its records."
            raise CommandError(f"{cause} {advice}", code=1)
        say(f"Warning: The stack {name} was deployed from another folder, and the handlers take its records. {advice}")

    def _resolve(self, client: StackClient) -> None:
        """Load the template, find its stack, and evaluate the template for it. Raises CommandError without a stack."""
        arguments = self._arguments
        self._loaded = client.load(source_of(arguments))
        name = arguments.name or self._loaded.name
        stack = client.find(name)
        if stack is None or stack["StackStatus"] == REVIEW:
            advice = "deploy it with trizone stack deploy, or give its --name"
            config = None if arguments.name or arguments.sam_env else find_config(project_folder(self._loaded.folder))
            unused = unused_settings(config) if config else []
            raise CommandError(" ".join((f"There is no stack {name}; {advice}.", *unused)), code=1)
        self._stack = stack
        self._resources = client.resources(name)
        self._scope = scope_of(stack)
        parameters = remembered_parameters(stack) | dict(self._loaded.parameters)
        exports = cache(client.exports)
        self._template = StackTemplate(
            self._loaded.document, self._scope, parameters, lambda key: exports().get(key), self._local_table
        )

    def triggers(self, scratch: Path) -> Iterator[tuple[Handler, Subscription, str]]:
        """Yield the handler, subscription and function's logical id of each trigger that can run. Report the others."""
        functions, notes = handlers(self._loaded, self._template, cache(self._attribute))
        for note in notes:
            say(note)
        for skipped in self._template.skipped:
            if skipped.type == kinds.MAPPING and skipped.note:
                say(f"The trigger {skipped.logical_id} is not deployed: {skipped.note}")
        mappings = {each["UUID"]: each for each in MappingClient(self._router).listed()}
        for number, function in enumerate(functions):
            if self._arguments.function not in (None, function.logical_id, function.function_name):
                continue
            try:
                handler = self._handler(function, scratch / str(number))
            except SetupError as error:
                say(f"The function {function.logical_id} is not run. {error}")
                continue
            for trigger in function.triggers:
                mapping_id = self._resources.get(trigger, {}).get("PhysicalResourceId")
                if mapping := mappings.get(mapping_id):
                    yield handler, self._subscription(mapping), function.logical_id
                else:
                    say(f"The trigger {trigger} is not deployed; deploy the template again.")

    def _handler(self, function: TemplateHandler, scratch: Path) -> Handler:
        """Locate a function's code and layers, and return its handler. Raises SetupError if it cannot run here."""
        folder = function.folder
        layers = list(self._layers(function, scratch))
        if function.inline_code is not None:
            folder = scratch / "code"
            folder.mkdir(parents=True)
            (folder / f"index{SUFFIXES[function.runtime][0]}").write_text(function.inline_code, "utf-8", "replace")
        wrong = [name for name, value in function.environment.items() if "=" in name or "\0" in name + value]
        if wrong:
            raise SetupError(f"No process can have its variable {wrong[0]}.")
        if reserved := sorted(function.environment.keys() & RESERVED_VARIABLES):
            say(f"Lambda refuses to deploy {function.logical_id}, which sets the reserved {', '.join(reserved)}.")
        build = Build(*function.build)
        if function.runtime == "node" and entry_point(function.handler, folder, build):
            build = replace(build, project=ProjectFiles(self._loaded.folder).root)
        handler = find_handler(function.handler, folder, function.runtime, self._arguments.interpreter, layers, build)
        code = choose_code(handler.name, handler.folder, handler.runtime, build)
        if code.folder != handler.folder and not code.warning:
            file = handler_file(code.name, code.folder, handler.runtime)
            say(f"The function {function.logical_id} runs the build {file}.")
        has_code = layers or handler_file(code.name, code.folder, "python") or any(handler.folder.glob("*.py"))
        if function.runtime == "python" and not has_code:
            raise SetupError(f"{handler.folder} has no code for the handler {function.handler}.")
        handler = replace(
            handler,
            timeout_s=function.timeout_s,
            variables=function.environment,
            libraries=tuple(self._libraries(function)),
            project=function.folder.resolve(),
            lambda_runtime=function.lambda_runtime if function.lambda_runtime not in ("nodejs", "python") else "",
            memory_mb=function.memory_mb,
        )
        if function.runtime == "python" and not self._arguments.interpreter:
            return self._with_fitting_python(function, handler)
        return handler

    def _with_fitting_python(self, function: TemplateHandler, handler: Handler) -> Handler:
        """Return the handler with the Python that its packages or its `Runtime` ask for."""
        bundles = [*(folder for folder, _ in function.build.outputs), *(layer.folder for layer in handler.layers)]
        python = python_for_function(handler.folder, self._loaded.folder.resolve(), bundles, handler.lambda_runtime)
        if python.warning:
            say(f"The function {function.logical_id} {python.warning}")
        return replace(
            handler,
            interpreter=python.program,
            libraries=handler.libraries + python.libraries,
            hides_system_packages=bool(python.libraries),
        )

    def _layers(self, function: TemplateHandler, scratch: Path) -> Iterator[Layer]:
        for number, (path, prefix) in enumerate(function.layers):
            try:
                yield open_layer(path, prefix, scratch / f"layer-{number}")
            except SetupError as error:
                say(f"A layer of {function.logical_id} is left out. {error}")
        yield from self._added_layers

    def _libraries(self, function: TemplateHandler) -> Iterator[Path]:
        """Yield the last folders to look for packages in: the build's, and the project's."""
        outputs = dict.fromkeys(folder.resolve() for folder, _ in function.build.outputs)
        if function.runtime == "python":
            yield from outputs
            yield from project_packages(self._loaded.folder)
        else:
            yield from (each / "node_modules" for each in outputs)
            if function.inline_code is not None or outputs:
                yield from node_libraries(function.folder.resolve())

    def _subscription(self, mapping: dict[str, Any]) -> Subscription:
        """Subscribe to a mapping. For the current stream it gets no UUID, so that it follows a later one too."""
        table = table_of(mapping)
        is_current = self._stream(table) == mapping["EventSourceArn"]
        return Subscription(table, function_of(mapping), {}, None if is_current else mapping["UUID"])

    def _attribute(self, logical_id: str, name: str) -> Any:
        """Resolve a Ref or GetAtt of a deployed resource. Return `PENDING` if its value is unknown."""
        if (resource := self._resources.get(logical_id)) is None:
            return PENDING
        physical = resource["PhysicalResourceId"]
        if resource["ResourceType"] in (kinds.TABLE, kinds.GLOBAL_TABLE) and name in ("Arn", "StreamArn"):
            if name == "Arn":
                return self._scope.arn("dynamodb", f"table/{physical}")
            return self._stream(physical) or PENDING
        return physical if name in ("Ref", "Id") else PENDING

    def _local_table(self, name: str) -> LocalTable | None:
        """Describe the cluster's table of this name for the template's evaluation, or return None."""
        with suppress_api_errors("ResourceNotFoundException", "ValidationException"):
            stream = self._router.call("DescribeTable", TableName=name)["Table"].get("LatestStreamArn", "")
            # A foreign table is not this stack's. Its deployed resources and functions may still refer to it.
            is_foreign = all(each["PhysicalResourceId"] != name for each in self._resources.values())
            skipped = self._stack.get("Skipped") or ()
            functions = (each["LogicalResourceId"] for each in skipped if each["ResourceType"] in kinds.FUNCTIONS)
            return LocalTable(stream, is_foreign, frozenset((*self._resources, *functions)))
        return None

    def _stream(self, table: str) -> str:
        """Return the ARN of the table's stream, or "" if the table does not exist."""
        with suppress_api_errors("ResourceNotFoundException"):
            return stream_of(self._router, table)
        return ""
