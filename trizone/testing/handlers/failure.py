"""Why a call of a handler failed, in words for its author."""

from __future__ import annotations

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
    """The text is one line, and `details` are further ones. Unless `was_called`, the handler never saw the event."""

    def __init__(self, text: str, details: Sequence[str] = (), *, was_called: bool) -> None:
        super().__init__(text)
        self.details, self.was_called = details, was_called

    def outcome(self, request_id: str) -> Raised | NotCalled:
        """For the consumer."""
        return Raised(str(self), request_id) if self.was_called else NotCalled(str(self))


def posted_error(body: bytes, handler: Handler, *, was_called: bool) -> HandlerError:
    """The error that a process has posted to the Runtime API."""
    try:
        posted = json.loads(body)  # orjson refuses lone surrogates
        text = f"{posted.get('errorType') or 'Error'}: {posted.get('errorMessage') or ''}".removesuffix(": ")
        trace = "\n".join(str(each).rstrip() for each in posted.get("stackTrace") or ())
    except (ValueError, AttributeError, TypeError, RecursionError):
        text, trace = body.decode(errors="replace").strip() or "Error", ""
    first, *details = f"{text}\n{trace}".encode(errors="backslashreplace").decode().splitlines()
    if missing := _MISSING_SDK.search(text):
        install = [handler.interpreter, "-m", "pip", "install", "boto3"]
        folder = handler.project or handler.folder
        package = next((each for each in (folder, *folder.parents) if os.path.isfile(each / "package.json")), folder)
        command = shlex.join(install if missing[1] else ["npm", "install", "--prefix", str(package), missing[2]])
        details.append(f"Lambda's runtimes include the AWS SDK, but here it must be installed: {command}")
    elif _MISSING_MODULE.search(text):
        top, place = ("python", "python") if handler.runtime == "python" else ("nodejs", "nodejs/node_modules")
        details += [
            f"The layer {each.archive or each.folder} has no folder {top}; Lambda looks for its modules in {place}/."
            for each in handler.layers
            if each.prefix != top and not os.path.isdir(each.folder / top)
        ]
    return HandlerError(first, details, was_called=was_called)
