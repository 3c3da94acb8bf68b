"""The main program of a Python handler's process: it takes events from Lambda's Runtime API, and posts the results.

It first makes the code appear in /var/task and the layers in /opt, as on Lambda. It then runs AWS's runtime client,
awslambdaric, if that is installed, and else imitates it.

The handler's interpreter runs this file, so it needs only the standard library of Python 3.8.
"""

from __future__ import annotations

import builtins
import decimal
import functools
import glob
import importlib
import importlib.machinery
import io
import json
import locale
import logging
import os
import pkgutil
import site
import socket
import sys
import time
import traceback
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

SETTINGS_VARIABLE = "_TRIZONE_RUNNER"
"""The variable with the JSON that tells this program, or that for Node, where the layers and libraries are."""
TASK_ROOT = "/var/task"

_TEXT_LOG = "[%(levelname)s]\t%(asctime)s.%(msecs)03dZ\t%(aws_request_id)s\t%(message)s"
_USUAL_FIELDS = {*vars(logging.makeLogRecord({})), "aws_request_id", "tenant_id"}


class Context:
    """The second argument of a handler."""

    client_context = None
    tenant_id = None
    identity = SimpleNamespace(cognito_identity_id=None, cognito_identity_pool_id=None)
    function_version = "$LATEST"
    memory_limit_in_mb = "128"
    log_stream_name = "local"

    def __init__(self, function_arn: str, request_id: str, deadline_ms: int) -> None:
        self.invoked_function_arn = function_arn
        self.aws_request_id = request_id
        self._deadline_ms = deadline_ms
        self.function_name = function_arn.rpartition(":function:")[2].partition(":")[0]
        self.log_group_name = f"/aws/lambda/{self.function_name}"

    def __repr__(self) -> str:
        return f"LambdaContext([aws_request_id={self.aws_request_id},function_name={self.function_name}])"

    def log(self, message: object) -> None:
        """Write to the function's log."""
        sys.stdout.write(str(message))

    def get_remaining_time_in_millis(self) -> int:
        """Return the milliseconds until the call times out."""
        return max(0, self._deadline_ms - int(time.time() * 1000))


def result_json(result: object) -> bytes:
    """Encode a handler's result as Lambda does. Raises TypeError and ValueError."""

    def plain(value: object) -> float | str:
        if isinstance(value, decimal.Decimal):
            return float(value)
        if isinstance(value, bytes):
            return value.decode()
        raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")

    return result if isinstance(result, bytes) else json.dumps(result, default=plain).encode()


def in_code(path: str, root: str) -> str:
    """Return where a path of Lambda's /var/task is, if the code is in `root`. Other paths stay as they are."""
    return root + path[len(TASK_ROOT) :] if f"{path}/".startswith(f"{TASK_ROOT}/") else path


class _RequestIdFilter(logging.Filter):
    """Adds the attributes that a handler's own log formats may name."""

    request_id = ""

    def filter(self, record: logging.LogRecord) -> bool:
        record.aws_request_id = self.request_id
        record.tenant_id = None
        return True


class _JsonLogFormatter(logging.Formatter):
    """Writes Lambda's log format JSON, with a member for each attribute from `extra`."""

    def format(self, record: logging.LogRecord) -> str:
        fields: dict[str, object] = {
            "timestamp": self.formatTime(record, "%Y-%m-%dT%H:%M:%SZ"),
            "level": logging.getLevelName(min(record.levelno // 10 * 10, logging.CRITICAL)),
            "message": record.getMessage(),
            "logger": record.name,
            "requestId": getattr(record, "aws_request_id", None),
        }
        if record.exc_info and record.exc_info[0]:
            kind, error, trace = record.exc_info
            fields.update(stackTrace=traceback.format_tb(trace), errorType=kind.__name__, errorMessage=str(error))
            fields["location"] = f"{record.pathname}:{record.funcName}:{record.lineno}"
        for name, value in vars(record).items():
            if name not in _USUAL_FIELDS:
                fields.setdefault(name, value)
        return json.dumps({name: value for name, value in fields.items() if value is not None}, ensure_ascii=False)


def _set_up_logging() -> _RequestIdFilter:
    """Give the root logger the handler and level that it has on Lambda, and return that handler's filter."""
    logging.Formatter.converter = time.gmtime
    is_json = os.environ.get("AWS_LAMBDA_LOG_FORMAT", "").upper() == "JSON"
    handler = logging.StreamHandler(sys.stdout)
    request_ids = _RequestIdFilter()
    handler.setFormatter(_JsonLogFormatter() if is_json else logging.Formatter(_TEXT_LOG, "%Y-%m-%dT%H:%M:%S"))
    handler.addFilter(request_ids)
    logging.root.addHandler(handler)
    name = os.environ.get("AWS_LAMBDA_LOG_LEVEL", "").upper()
    level = logging.getLevelName("DEBUG" if name == "TRACE" else name)
    if isinstance(level, int):  # an unknown name gives a text
        logging.root.setLevel(level)
    return request_ids


class _RuntimeApi:
    """A client of the Runtime API. It avoids http.client and default timeouts, which a handler may change."""

    def __init__(self, address: str) -> None:
        self._host, _, secret = address.partition("/")
        self._socket = socket.socket()
        self._prefix = f"/{secret}/2018-06-01/runtime/"
        self._reader: io.BufferedReader | None = None

    def request(self, path: str, body: bytes | None = None) -> tuple[dict[str, str], bytes]:
        """Send a request, and return the response's headers and body. Exit if the server has gone."""
        if self._reader is None:
            host, _, port = self._host.partition(":")
            self._socket.connect((host, int(port)))
            self._reader = self._socket.makefile("rb")
        method = "GET" if body is None else "POST"
        body = body or b""
        self._socket.sendall(
            f"{method} {self._prefix}{path} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body
        )
        headers = {}
        while line := self._reader.readline().decode().strip():
            name, _, value = line.partition(": ")
            headers[name] = value
        if not headers:
            sys.exit(1)
        return headers, self._reader.read(int(headers["Content-Length"]))

    def post_error(self, path: str, error: BaseException, kind: str = "", prefix: str = "") -> None:
        """Post an error with the handler's own frames. `kind` replaces its type, and `prefix` begins its message."""
        trace = traceback.extract_tb(error.__traceback__)
        own = [frame for frame in trace if frame.filename not in (__file__, importlib.__file__)]
        lines = traceback.format_list([frame for frame in own if not frame.filename.startswith("<frozen importlib")])
        if isinstance(error, SyntaxError):
            lines += traceback.format_exception_only(type(error), error)[:-1]
        posted = {"errorType": kind or type(error).__name__, "errorMessage": prefix + str(error), "stackTrace": lines}
        self.request(path, json.dumps(posted, ensure_ascii=False).encode(errors="backslashreplace"))


def _load(api: _RuntimeApi, name: str) -> Callable[[Any, Context], object]:
    """Import and return the handler MODULE.FUNCTION. If that fails, post the error and exit."""
    module_name, _, function = name.rpartition(".")
    try:
        module = importlib.import_module(module_name.replace("/", "."))
    except ImportError as error:
        api.post_error("init/error", error, "Runtime.ImportModuleError", f"Unable to import module '{module_name}': ")
    except Exception as error:
        api.post_error("init/error", error, "Runtime.UserCodeSyntaxError" if isinstance(error, SyntaxError) else "")
    else:
        handler = getattr(module, function, None)
        if callable(handler):
            return handler  # type: ignore[no-any-return]
        missing = LookupError(f"Handler '{function}' missing on module '{module_name}'")
        api.post_error("init/error", missing, "Runtime.HandlerNotFound")
    sys.exit(1)


def _serve(api: _RuntimeApi, name: str) -> None:
    request_ids = _set_up_logging()
    handler = _load(api, name)
    while True:
        headers, event = api.request("invocation/next")
        request_id = headers["Lambda-Runtime-Aws-Request-Id"]
        deadline_ms = int(headers["Lambda-Runtime-Deadline-Ms"])
        request_ids.request_id = request_id
        context = Context(headers["Lambda-Runtime-Invoked-Function-Arn"], request_id, deadline_ms)
        context.memory_limit_in_mb = os.environ.get("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "")
        context.log_stream_name = os.environ.get("AWS_LAMBDA_LOG_STREAM_NAME", "")
        os.environ["_X_AMZN_TRACE_ID"] = headers["Lambda-Runtime-Trace-Id"]
        path = f"invocation/{request_id}/"
        has_returned = False
        try:
            result = handler(json.loads(event), context)
            has_returned = True
            body = result_json(result)
        except Exception as error:
            if has_returned:
                api.post_error(path + "error", error, "Runtime.MarshalError", "Unable to marshal response: ")
            else:
                api.post_error(path + "error", error)
        else:
            api.request(path + "response", body)


class _Relocating:
    """A wrapper that rewrites a function's first argument, a path. Like a built-in, it never binds as a method."""

    def __init__(self, function: Callable[..., Any], relocated: Callable[[Any], Any]) -> None:
        functools.update_wrapper(self, function)
        self._function = function
        self._relocated = relocated

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        if not arguments:
            return self._function(**options)
        return self._function(self._relocated(arguments[0]), *arguments[1:], **options)


def _relocate_imports(relocated: Callable[[str], str]) -> None:
    """Let an entry of `sys.path` stand for the folder that `relocated` gives."""

    def finder(path: str) -> Any:
        found = None if relocated(path) == path else pkgutil.get_importer(relocated(path))
        if found is None:
            raise ImportError(path)
        return found

    sys.path_hooks.insert(0, finder)


def _mount_layers(opt: str) -> None:
    """Let imports, file functions and subprocess find the content of the folder `opt` under /opt."""
    top_names = {"", *os.listdir(opt)}
    access = os.access  # the original, which is replaced below

    def relocated(path: Any) -> Any:
        text = os.fspath(path) if isinstance(path, os.PathLike) else path
        if not isinstance(text, str) or not f"{text}/".startswith("/opt/"):
            return path
        if text[len("/opt/") :].partition("/")[0] not in top_names:
            return path
        in_layers = opt + text[len("/opt") :]
        # The interpreter itself may be in the machine's /opt/python.
        return in_layers if access(in_layers, os.F_OK) or not access(text, os.F_OK) else path

    _relocate_imports(relocated)
    file_functions: list[tuple[object, str]] = [(builtins, "open"), (io, "open")]
    file_functions += [(os, name) for name in ("access", "listdir", "lstat", "open", "scandir", "stat")]
    for owner, name in file_functions:
        original = getattr(owner, name)
        wrapper = _Relocating(original, relocated)
        setattr(owner, name, wrapper)
        for known in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if original in known:
                known.add(wrapper)
    popen = importlib.import_module("subprocess").Popen
    start = popen.__init__

    def start_relocated(self: Any, args: Any, *others: Any, **options: Any) -> None:
        words = list(map(relocated, args)) if isinstance(args, (list, tuple)) else relocated(args)
        start(self, words, *others, **options)

    popen.__init__ = start_relocated


def _is_for_other_python(folder: str) -> bool:
    """Return whether a folder's packages have compiled extensions, and none that this interpreter can load."""
    found = [each for depth in (0, 1, 2) for each in glob.glob(f"{glob.escape(folder)}/{'*/' * depth}*.cpython-*.so")]
    return bool(found) and not any(each.endswith(importlib.machinery.EXTENSION_SUFFIXES[0]) for each in found)


class _OldSdkFinder:
    """Makes a botocore before 1.31 follow the endpoint variables once it is imported. It would call AWS otherwise."""

    def find_spec(self, name: str, path: Any, _target: Any = None) -> Any:
        if name != "botocore.session":
            return None
        version = getattr(sys.modules["botocore"], "__version__", None)  # a test's stub may have none
        if version is None or [int(part) for part in version.split(".")[:2]] >= [1, 31]:
            return None
        spec: Any = importlib.machinery.PathFinder.find_spec(name, path)
        if spec is None:
            return None
        execute = spec.loader.exec_module

        def execute_and_redirect(module: Any) -> None:
            execute(module)
            if module.__name__ == name:  # the modules of a zip file share their loader
                module.Session.create_client = _with_endpoint(module.Session.create_client)

        spec.loader.exec_module = execute_and_redirect
        return spec


def _with_endpoint(create_client: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `Session.create_client`, so that a client without an endpoint gets the one that the environment names."""

    @functools.wraps(create_client)
    def create(session: Any, *arguments: Any, **options: Any) -> Any:
        call = importlib.import_module("inspect").signature(create_client).bind(session, *arguments, **options)
        if not call.arguments.get("endpoint_url"):
            service = session.get_service_model(call.arguments["service_name"]).service_id
            own = os.environ.get("AWS_ENDPOINT_URL_" + service.upper().replace(" ", "_").replace("-", "_"))
            call.arguments["endpoint_url"] = own or os.environ.get("AWS_ENDPOINT_URL")
        return create_client(*call.args, **call.kwargs)

    return create


def _hide_system_packages() -> None:
    """Remove the machine's and the user's packages from the path, so that they do not come before the project's.

    Python's option -S would also remove a virtual environment's packages, `sitecustomize` and `exit`.
    """
    folders = [*site.getsitepackages([sys.base_prefix, sys.base_exec_prefix]), site.getusersitepackages()]
    hidden = tuple(os.path.abspath(folder) + os.sep for folder in folders)
    sys.path[:] = [each for each in sys.path if not (each + os.sep).startswith(hidden)]


def _ensure_locale() -> None:
    """Let `setlocale(LC_ALL, "")` work as on Lambda, also if this machine lacks Lambda's locale."""
    try:
        locale.setlocale(locale.LC_TIME, "")
        locale.setlocale(locale.LC_TIME, "C")
    except locale.Error:
        os.environ["LC_ALL"] = "C.UTF-8"


def _aws_client(api: _RuntimeApi) -> Any:
    """Return the main module of awslambdaric, or None if it cannot run here."""
    try:
        aws = importlib.import_module("awslambdaric.__main__")
        client = importlib.import_module("awslambdaric.lambda_runtime_client").LambdaRuntimeClient
        importlib.import_module("runtime_client")  # its compiled part, which may be for another platform
    except ImportError:
        return None

    def post_init_error(_client: object, error: object, *_others: object) -> object:
        text = error if isinstance(error, str) else json.dumps(error)
        return api.request("init/error", text.encode())

    # The API's address ends with a secret path. This is the client's only request that cannot handle that.
    client.post_init_error = post_init_error
    return aws


def main() -> None:
    """Take events until the process is killed."""
    address = os.environ["AWS_LAMBDA_RUNTIME_API"]
    given_name = os.environ["_HANDLER"]
    name = given_name[2:] if given_name.startswith("./") else given_name
    api = _RuntimeApi(address)
    settings = json.loads(os.environ.pop(SETTINGS_VARIABLE))
    here = os.path.dirname(os.path.realpath(__file__))
    os.environ.setdefault("AWS_EXECUTION_ENV", f"AWS_Lambda_python3.{sys.version_info.minor}")
    _ensure_locale()
    sys.meta_path.insert(0, _OldSdkFinder())
    if "hidesSystemPackages" in settings:
        _hide_system_packages()
    # Layers that were compiled for another Python come last, so that installed copies of their packages win.
    foreign = list(filter(_is_for_other_python, settings["layered"]))
    layered = [each for each in settings["layered"] if each not in foreign]
    sys.path[:] = [os.getcwd(), *layered, *(each for each in sys.path if each != here)]
    sys.path += [*settings["libraries"], *foreign]
    if "opt" in settings:
        _mount_layers(settings["opt"])
    if not os.path.isdir(TASK_ROOT):
        _relocate_imports(functools.partial(in_code, root=os.getcwd()))
    for folder in (os.getcwd(), *layered):
        site.addsitedir(folder)  # for its .pth files
    if aws := _aws_client(api):
        aws.main([sys.argv[0], name])
    else:
        _serve(api, name)


if __name__ == "__main__":
    main()
