"""Finds a Lambda handler on the user's machine, and defines the command and environment of its processes."""

import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from trizone.cluster.runtime.text_decoding import is_utf16
from trizone.errors import SetupError
from trizone.testing.handlers.interpreters import default_python
from trizone.testing.handlers.layers import Layer
from trizone.testing.handlers.sources import (
    SUFFIXES,
    TYPESCRIPT,
    Build,
    Runtime,
    choose_code,
    handler_file,
    node_module,
)
from trizone.toolkit.local.aws_environment import NO_OTHER_KEYS

TIMEOUT_S: Final = 30.0
CONCURRENCY: Final = 4
LOCAL_KEY: Final = ("local", "local")
RESERVED_VARIABLES: Final = frozenset({
    "_HANDLER", "_X_AMZN_TRACE_ID", "AWS_ACCESS_KEY", "AWS_ACCESS_KEY_ID", "AWS_DEFAULT_REGION", "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "AWS_LAMBDA_FUNCTION_NAME", "AWS_LAMBDA_FUNCTION_VERSION",
    "AWS_LAMBDA_INITIALIZATION_TYPE", "AWS_LAMBDA_LOG_GROUP_NAME", "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_RUNTIME_API", "AWS_REGION", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "LAMBDA_RUNTIME_DIR",
    "LAMBDA_TASK_ROOT",
})  # fmt: skip
"""The variables that a function's configuration may not set, from Lambda's guide to environment variables."""

_RUNNERS: Final[Mapping[Runtime, str]] = {"python": "python_runner.py", "node": "node_runner.mjs"}
_NOT_INHERITED: Final = ("AWS_", "AMAZON_", "_AWS_", "_LAMBDA_", "_X_AMZN_", "BOTO_", "LAMBDA_TASK_ROOT", "LC_")


class ClusterAccess(NamedTuple):
    """How a handler's SDK reaches Trizone. `key` is one that the cluster has accepted, or a dummy."""

    endpoint: str
    region: str
    key: tuple[str, str] = LOCAL_KEY
    ca_bundle: str = ""


@dataclass(frozen=True)
class Handler:
    """A function's code. `name` is Lambda's `Handler`, and `variables` are set after all others.

    `lambda_runtime` is Lambda's `Runtime`, if a template gives it. `libraries` are the last folders in which modules
    are looked for. `project` is where packages are installed, if that is not `folder`. With `hides_system_packages`,
    Python finds nothing that is installed for the whole machine or for its user, unless `libraries` has it.
    """

    name: str
    folder: Path
    runtime: Runtime
    interpreter: str
    timeout_s: float = TIMEOUT_S
    concurrency: int = CONCURRENCY
    variables: Mapping[str, str] = field(default_factory=dict)
    layers: tuple[Layer, ...] = ()
    build: Build = field(default_factory=Build)
    libraries: tuple[Path, ...] = ()
    hides_system_packages: bool = False
    project: Path | None = None
    lambda_runtime: str = ""
    memory_mb: int = 128

    @property
    def command(self) -> list[str]:
        """The command that starts a process of the handler, to be run in `folder`."""
        return [self.interpreter, str(Path(__file__).with_name(_RUNNERS[self.runtime]))]

    def environment(self, function_name: str, access: ClusterAccess, inherited: Mapping[str, str]) -> dict[str, str]:
        """Return the environment of the handler's process: the `inherited` one, with the variables that Lambda sets.

        Nothing in it leads an SDK to the user's AWS account: no variable, no file and no metadata service.
        """
        kept = {name: value for name, value in inherited.items() if not name.upper().startswith(_NOT_INHERITED)}
        inherited_no_proxy = kept.get("no_proxy") or kept.get("NO_PROXY")
        hosts = (inherited_no_proxy, "127.0.0.1", urlsplit(access.endpoint).hostname)
        no_proxy = "*" if inherited_no_proxy == "*" else ",".join(filter(None, hosts))
        execution_env = {"AWS_EXECUTION_ENV": f"AWS_Lambda_{self.lambda_runtime}"} if self.lambda_runtime else {}
        ca_variables = ("AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS") if access.ca_bundle else ()
        return {
            **kept,
            **NO_OTHER_KEYS,
            "AWS_REGION": access.region,
            "AWS_DEFAULT_REGION": access.region,
            "no_proxy": no_proxy,
            "NO_PROXY": no_proxy,
            **dict.fromkeys(ca_variables, os.path.abspath(access.ca_bundle)),
            "AWS_ENDPOINT_URL": access.endpoint,
            "AWS_ACCESS_KEY_ID": access.key[0],
            "AWS_SECRET_ACCESS_KEY": access.key[1],
            "AWS_SESSION_TOKEN": "",
            **execution_env,
            "AWS_LAMBDA_FUNCTION_NAME": function_name,
            "AWS_LAMBDA_FUNCTION_VERSION": "$LATEST",
            "AWS_LAMBDA_FUNCTION_MEMORY_SIZE": str(self.memory_mb),
            "AWS_LAMBDA_LOG_GROUP_NAME": f"/aws/lambda/{function_name}",
            "AWS_LAMBDA_INITIALIZATION_TYPE": "on-demand",
            "AWS_XRAY_CONTEXT_MISSING": "LOG_ERROR",
            "LAMBDA_RUNTIME_DIR": str(Path(__file__).parent),
            "LANG": "en_US.UTF-8",
            "TZ": ":UTC",
            "PYTHONUNBUFFERED": "1",
            "PYTHONDONTWRITEBYTECODE": "1",  # cached bytecode misses an edit in the same second that keeps the size
            **self.variables,
        }


def find_handler(
    name: str,
    folder: Path,
    runtime: Runtime | None = None,
    interpreter: str | None = None,
    layers: Sequence[Layer] = (),
    build: Build | None = None,
) -> Handler:
    """Return the handler with this name, after checking that it can be started. Raises SetupError.

    By default it has the runtime of its file, and that runtime's usual interpreter.
    """
    module, _, function = name.rpartition(".")
    if not module.strip("./") or not function or "/" in function or not name.isprintable():
        raise SetupError(f"The handler {name!r} is not FILE.FUNCTION, such as app.handler or src/index.handler.")
    is_in_layer = layers and name.startswith("/opt/")
    if (name.startswith(("/", "..")) and not is_in_layer) or "\\" in name:
        raise SetupError(f"The handler {name} must be a path with slashes inside its folder; name that with --folder.")
    build = build or Build()
    if not os.path.isdir(folder) and not any(os.path.isdir(each) for each, _ in build.outputs):
        raise SetupError(f"There is no folder {folder}; if a build writes it, run that first.")
    folder = folder.resolve()
    source_suffixes = SUFFIXES["python"] + SUFFIXES["node"] + TYPESCRIPT
    if name.endswith(source_suffixes) and os.path.isfile(folder / name):
        raise SetupError(f"The handler {name} is a file; name its function, as in {module}.handler.")
    runtime = runtime or _runtime_of(name, folder)
    code = choose_code(name, folder, runtime or "node", build)
    # `code.entry` is set if a source file has to be compiled when the process starts.
    file = code.entry or handler_file(code.name, code.folder, runtime or "node")
    # Without a file, Python may still import the module from elsewhere, and Node from a layer or a package.
    if not file and runtime != "python" and not (runtime and (layers or _is_package(name, folder))):
        kinds = ".js, .mjs, .cjs or .ts" if runtime else ".py, .js, .mjs, .cjs or .ts"
        raise SetupError(f"{folder} has no file {module}{kinds} for the handler {name}; build it, or name its folder.")
    if file and _is_utf16(file):
        raise SetupError(f"{file} is saved as UTF-16; save it as UTF-8.")
    wanted = interpreter or (default_python(folder) if runtime == "python" else "node")
    if (program := shutil.which(wanted)) is None:
        raise SetupError(f"The handler {name} needs the program {wanted}; install it, or name another interpreter.")
    return Handler(name, folder, runtime or "node", os.path.abspath(program), layers=tuple(layers), build=build)


def _runtime_of(name: str, folder: Path) -> Runtime | None:
    """Return the runtime that can load the handler as it is, or None, as for TypeScript that is not built yet."""
    found = [each for each in SUFFIXES if handler_file(name, folder, each)]
    if len(found) > 1:
        raise SetupError(f"{folder} has both Python and JavaScript for the handler {name}; name the runtime.")
    if found:
        return found[0]
    return "node" if _is_package(name, folder) else None


def _is_package(name: str, folder: Path) -> bool:
    """Return whether Node's `require` finds the handler's module as a folder or without a suffix, as on Lambda."""
    if os.path.isfile(folder / node_module(name)):
        return True
    places = (folder / node_module(name), folder / "node_modules" / node_module(name))
    return any(os.path.isfile(place / each) for place in places for each in ("index.js", "package.json"))


def _is_utf16(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as opened:
        return is_utf16(opened.read(2))
    return False
