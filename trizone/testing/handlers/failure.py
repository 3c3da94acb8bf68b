"""Explains to its author why a call of a Lambda handler failed, with advice if a module is missing."""

import json
import os
import re
import shlex
from collections.abc import Sequence
from typing import Final

from trizone.dynamo.triggers.batches import NotCalled, Raised
from trizone.testing.handlers.definition import Handler

_MISSING_SDK: Final = re.compile(
    r"No module named '(boto3|botocore)'|Cannot find (?:module|package) '(aws-sdk|@aws-sdk/[\w-]+)"
)
_MISSING_MODULE: Final = re.compile(r"No module named '|Cannot find (?:module|package) '(?:/opt/|[^./])")


class HandlerError(Exception):
    """A handler's failure to load, or to handle an event.

    The text is one line, and `details` are further ones. Unless `was_called`, the handler never saw the event.
    """

    def __init__(self, text: str, details: Sequence[str] = (), *, was_called: bool) -> None:
        super().__init__(text)
        self.details = details
        self.was_called = was_called

    def outcome(self, request_id: str) -> Raised | NotCalled:
        """Return this failure as a batch's outcome, for the stream's consumer."""
        return Raised(str(self), request_id) if self.was_called else NotCalled(str(self))


def posted_error(body: bytes, handler: Handler, *, was_called: bool) -> HandlerError:
    """Parse the error that a handler's process has posted to Lambda's Runtime API."""
    try:
        posted = json.loads(body)  # orjson refuses lone surrogates
        text = f"{posted.get('errorType') or 'Error'}: {posted.get('errorMessage') or ''}".removesuffix(": ")
        trace = "\n".join(str(each).rstrip() for each in posted.get("stackTrace") or ())
    except ValueError, AttributeError, TypeError, RecursionError:
        text = body.decode(errors="replace").strip() or "Error"
        trace = ""
    first, *details = f"{text}\n{trace}".encode(errors="backslashreplace").decode().splitlines()
    if missing := _MISSING_SDK.search(text):
        command = _install_command(handler, npm_package=missing[2])
        details.append(f"Lambda's runtimes include the AWS SDK, but here it must be installed: {command}")
    elif _MISSING_MODULE.search(text):
        place = "python" if handler.runtime == "python" else "nodejs/node_modules"
        # Name the layers that lack the runtime's folder. A layer whose `prefix` is that folder is mounted as it.
        top = place.partition("/")[0]
        details += [
            f"The layer {each.archive or each.folder} has no folder {top}; Lambda looks for its modules in {place}/."
            for each in handler.layers
            if each.prefix != top and not os.path.isdir(each.folder / top)
        ]
    return HandlerError(first, details, was_called=was_called)


def _install_command(handler: Handler, npm_package: str | None) -> str:
    """Return the shell command that installs this npm package for the handler, or else boto3."""
    if npm_package is None:
        return shlex.join([handler.interpreter, "-m", "pip", "install", "boto3"])
    folder = handler.project or handler.folder
    root = next((each for each in (folder, *folder.parents) if os.path.isfile(each / "package.json")), folder)
    return shlex.join(["npm", "install", "--prefix", str(root), npm_package])
