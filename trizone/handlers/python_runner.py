"""The program of a Python handler's process. It runs AWS's awslambdaric if that is installed, and else does its work.

The handler's interpreter runs this file, so it needs only the standard library of Python 3.8.
"""

from __future__ import annotations

import decimal
import http.client
import importlib
import json
import logging
import os
import sys
import time
import traceback
from collections.abc import Callable
from typing import Any


class Context:
    """The second argument of a handler."""

    identity = client_context = tenant_id = None
    function_version, memory_limit_in_mb, log_stream_name = "$LATEST", "128", "local"

    def __init__(self, function_arn: str, request_id: str, deadline_ms: int) -> None:
        self.invoked_function_arn, self.aws_request_id, self._deadline_ms = function_arn, request_id, deadline_ms
        self.function_name = function_arn.rpartition(":function:")[2].partition(":")[0]
        self.log_group_name = f"/aws/lambda/{self.function_name}"

    def get_remaining_time_in_millis(self) -> int:
        """Until the call times out."""
        return max(0, self._deadline_ms - int(time.time() * 1000))


def result_json(result: object) -> bytes:
    """As Lambda encodes what a handler returns. Raises TypeError and ValueError."""

    def number(value: object) -> float:
        if isinstance(value, decimal.Decimal):
            return float(value)
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")

    return json.dumps(result, default=number).encode()


class _RuntimeApi:
    def __init__(self, address: str) -> None:
        host, _, secret = address.partition("/")
        self._connection, self._prefix = http.client.HTTPConnection(host), f"/{secret}/2018-06-01/runtime/"

    def request(self, path: str, body: bytes | None = None) -> tuple[Any, bytes]:
        self._connection.request("GET" if body is None else "POST", self._prefix + path, body)
        response = self._connection.getresponse()
        return response.headers, response.read()

    def post_error(self, path: str, error: BaseException, kind: str = "", prefix: str = "") -> None:
        trace = traceback.extract_tb(error.__traceback__)
        own = [frame for frame in trace if frame.filename not in (__file__, importlib.__file__)]
        lines = traceback.format_list([frame for frame in own if not frame.filename.startswith("<frozen importlib")])
        if isinstance(error, SyntaxError):
            lines += traceback.format_exception_only(type(error), error)[:-1]
        posted = {"errorType": kind or type(error).__name__, "errorMessage": prefix + str(error), "stackTrace": lines}
        self.request(path, json.dumps(posted, ensure_ascii=False).encode(errors="backslashreplace"))


def _load(api: _RuntimeApi, name: str) -> Callable[[Any, Context], object]:
    module_name, _, function = name.rpartition(".")
    try:
        module = importlib.import_module(module_name.replace("/", "."))
    except ImportError as error:
        api.post_error("init/error", error, "Runtime.ImportModuleError", f"Unable to import module '{module_name}': ")
    except Exception as error:
        api.post_error("init/error", error, "Runtime.UserCodeSyntaxError" if isinstance(error, SyntaxError) else "")
    else:
        if callable(handler := getattr(module, function, None)):
            return handler  # type: ignore[no-any-return]
        missing = LookupError(f"Handler '{function}' missing on module '{module_name}'")
        api.post_error("init/error", missing, "Runtime.HandlerNotFound")
    sys.exit(1)


def _serve(api: _RuntimeApi, name: str) -> None:
    logging.basicConfig(stream=sys.stdout, format="[%(levelname)s] %(message)s")  # handlers only set the level
    handler = _load(api, name)
    while True:
        headers, event = api.request("invocation/next")
        request_id, deadline_ms = headers["Lambda-Runtime-Aws-Request-Id"], int(headers["Lambda-Runtime-Deadline-Ms"])
        context = Context(headers["Lambda-Runtime-Invoked-Function-Arn"], request_id, deadline_ms)
        path, problem = f"invocation/{request_id}/", ("", "")
        try:
            result = handler(json.loads(event), context)
            problem = "Runtime.MarshalError", "Unable to marshal response: "
            body = result_json(result)
        except Exception as error:
            api.post_error(path + "error", error, *problem)
        else:
            api.request(path + "response", body)


def main() -> None:
    """Take events until the process is killed."""
    address, name = os.environ["AWS_LAMBDA_RUNTIME_API"], os.environ["_HANDLER"]
    api, name = _RuntimeApi(address), name[2:] if name.startswith("./") else name
    here = os.path.dirname(os.path.realpath(__file__))
    sys.path[:] = [os.getcwd(), *(each for each in sys.path if each != here)]
    try:
        aws = importlib.import_module("awslambdaric.__main__")
        client = importlib.import_module("awslambdaric.lambda_runtime_client").LambdaRuntimeClient
        importlib.import_module("runtime_client")  # its compiled part, which may be for another platform
    except ImportError:
        _serve(api, name)
    else:
        # This is its only request that cannot have a path in the address.
        client.post_init_error = lambda _, error, *__: api.request(
            "init/error", (error if isinstance(error, str) else json.dumps(error)).encode()
        )
        aws.main([sys.argv[0], name])


if __name__ == "__main__":
    main()
