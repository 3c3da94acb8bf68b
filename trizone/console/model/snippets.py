"""Prints a console's API request as a complete AWS CLI command, Python program or JavaScript module.

With `options.signed` the code relies on the user's own AWS credentials. Otherwise it has dummy ones.
"""

import base64
import json
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from trizone.console.model.actions import ApiAction, ClientOptions
from trizone.console.model.templates import cloudformation, terraform
from trizone.toolkit.client.dynamo_client import STREAM_OPERATIONS

LINE_LENGTH: Final = 80
COMMAND_BYTES_MAX: Final = 100_000
"""Linux limits one argument to 128 KiB."""


def snippets(action: ApiAction, options: ClientOptions) -> dict[str, str]:
    """Return the code by the name of its tool, with templates if `action.result` has the resulting table."""
    found = {"AWS CLI": _cli(action, options), "boto3": _boto3(action, options), "JavaScript": _node(action, options)}
    if action.result is not None:
        found |= {"CloudFormation": cloudformation(action.result), "Terraform": terraform(action.result, options)}
    return found


def trizone_command(options: ClientOptions, program: str, *words: str) -> str:
    """A command for an action that AWS's tools do not have. `program` is quoted already."""
    variables = {"AWS_REGION": options.region if options.signed else "", "AWS_CA_BUNDLE": options.ca_bundle}
    prefix = "".join(f"{name}={shlex.quote(value)} " for name, value in variables.items() if value)
    return f"{prefix}{program} {shlex.join(with_endpoint(words, options.endpoint))}"


def with_endpoint(words: Sequence[str], endpoint: str) -> list[str]:
    """The arguments of `trizone` with the option that names the cluster."""
    end = words.index("--") if "--" in words else len(words)
    return [*words[:end], "--endpoint", endpoint, *words[end:]]


def _cli(action: ApiAction, options: ClientOptions) -> str:
    lines = [] if options.signed else ["AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any"]
    lines.append(f"aws {_service(action)} {_words(action.operation, '-')}")
    lines.append(f"  {_option('EndpointUrl', options.endpoint)} {_option('Region', options.region)}")
    if options.ca_bundle:
        lines.append(f"  {_option('CaBundle', options.ca_bundle)}")
    # The two differ exactly if the request has binary values.
    if _with_bytes(action.request) != action.request:
        lines.append("  --cli-binary-format base64")  # version 1 refuses this, instead of encoding the values twice
    whole = json.dumps(action.request)
    texts = [value for value in action.request.values() if isinstance(value, str)]
    # The CLI would load a value such as file://x, and a terminal would act on control characters.
    if len(whole) > COMMAND_BYTES_MAX or any(re.match(r"\w+://", text) or not text.isprintable() for text in texts):
        command = " \\\n".join([*lines, '  --cli-input-json "file://$request" && rm "$request"'])
        return f"request=$(mktemp)\ncat >\"$request\" <<'JSON'\n{whole}\nJSON\n{command}"
    return " \\\n".join(lines + [f"  {_option(name, value)}" for name, value in action.request.items()])


def _option(member: str, value: object) -> str:
    name = _words(member, "-")
    if isinstance(value, bool):
        return f"--{name}" if value else f"--no-{name}"
    text = value if isinstance(value, str) else _json(value)
    return f"--{name}{'=' if text.startswith('-') else ' '}{shlex.quote(text)}"


def emptying_program(scan: ApiAction, options: ClientOptions) -> dict[str, str]:
    """The code that deletes each key that `scan` returns."""
    return {
        "boto3": f"{_boto3_client(scan, options)}"
        f"pages = client.get_paginator('scan').paginate(\n{_arguments(scan.request)})\n"
        "for page in pages:\n    for key in page['Items']:\n"
        f"        client.delete_item(TableName={scan.request['TableName']!r}, Key=key)"
    }


def _boto3(action: ApiAction, options: ClientOptions) -> str:
    call = f"client.{_words(action.operation, '_')}(\n{_arguments(_with_bytes(action.request))})"
    return f"{_boto3_client(action, options)}response = {call}\nprint(response)"


def _boto3_client(action: ApiAction, options: ClientOptions) -> str:
    settings = {"endpoint_url": options.endpoint, "region_name": options.region}
    if not options.signed:
        settings |= {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    if options.ca_bundle:
        settings["verify"] = options.ca_bundle
    return f"import boto3\n\nclient = boto3.client(\n    {_service(action)!r},\n{_arguments(settings)})\n"


def _arguments(members: Mapping[str, object]) -> str:
    return "".join(f"    {name}={_literal(value, _PYTHON, _PYTHON.step)},\n" for name, value in members.items())


def _node(action: ApiAction, options: ClientOptions) -> str:
    streams, command = action.operation in STREAM_OPERATIONS, f"{action.operation}Command"
    client, package = ("DynamoDBStreamsClient", "dynamodb-streams") if streams else ("DynamoDBClient", "dynamodb")
    imports = [f'import {{ {client}, {command} }} from "@aws-sdk/client-{package}";']
    settings = [f"  endpoint: {_json(options.endpoint)},", f"  region: {_json(options.region)},"]
    if not options.signed:
        settings.append('  credentials: { accessKeyId: "any", secretAccessKey: "any" },')
    if options.ca_bundle:
        imports.append('import { readFileSync } from "node:fs";')
        settings.append(f"  requestHandler: {{ httpsAgent: {{ ca: readFileSync({_json(options.ca_bundle)}) }} }},")
    request = _with_bytes(action.request)
    if "RestoreDateTime" in request:
        request["RestoreDateTime"] = _JavaScriptDate(request["RestoreDateTime"])
    send = f"const response = await client.send(new {command}({_literal(request, _JAVASCRIPT, '')}));"
    show = "console.dir(response, { depth: null });"
    return "\n".join([*imports, "", f"const client = new {client}({{", *settings, "});", send, show])


class _JavaScriptDate(float):
    """A Unix time."""


def _javascript_scalar(value: object) -> str:
    if isinstance(value, bytes):
        return f'Buffer.from("{base64.b64encode(value).decode()}", "base64")'
    return f"new Date({round(value * 1000)})" if isinstance(value, _JavaScriptDate) else _json(value)


def _javascript_name(name: str) -> str:
    if name == "__proto__":  # any other spelling sets the prototype
        return '["__proto__"]'
    return name if name.isascii() and name.isidentifier() else _json(name)


class _Language(NamedTuple):
    """How a language writes an object's keys (`name`), its scalars, and one level of indentation (`step`)."""

    name: Callable[[str], str]
    scalar: Callable[[object], str]
    step: str


_PYTHON: Final = _Language(repr, repr, "    ")
_JAVASCRIPT: Final = _Language(_javascript_name, _javascript_scalar, "  ")


def _literal(value: object, language: _Language, indent: str) -> str:
    """Return a value as source code, on one line if that fits."""
    inner = indent + language.step
    if isinstance(value, dict):
        ends, parts = (
            "{}",
            [f"{language.name(name)}: {_literal(each, language, inner)}" for name, each in value.items()],
        )
    elif isinstance(value, list):
        ends, parts = "[]", [_literal(each, language, inner) for each in value]
    else:
        return language.scalar(value)
    line = ", ".join(parts)
    if len(indent + line) > LINE_LENGTH:
        line = "".join(f"\n{inner}{part}," for part in parts) + f"\n{indent}"
    return ends[0] + line + ends[1]


def _with_bytes(value: Any) -> Any:
    """A copy with binary values decoded. An attribute that is named B holds an object, so it is not mistaken."""
    match value:
        case {"B": str(text)}:
            return {"B": base64.b64decode(text)}
        case {"BS": list(texts)}:
            return {"BS": [base64.b64decode(text) for text in texts]}
        case dict():
            return {name: _with_bytes(each) for name, each in value.items()}
        case list():
            return [_with_bytes(each) for each in value]
    return value


def _json(value: object) -> str:
    text = json.dumps(value, ensure_ascii=False)
    return text if text.isprintable() else json.dumps(value)


def _service(action: ApiAction) -> str:
    return "dynamodbstreams" if action.operation in STREAM_OPERATIONS else "dynamodb"


def _words(name: str, separator: str) -> str:
    """Convert CamelCase to lower-case words with this separator."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", separator, name).lower()
