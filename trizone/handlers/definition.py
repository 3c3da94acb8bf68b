"""What a handler's process is started with: its command and its environment."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal, NamedTuple, TypeAlias
from urllib.parse import urlsplit

from trizone.errors import SetupError

Runtime: TypeAlias = Literal["python", "node"]
SUFFIXES: Final[Mapping[Runtime, tuple[str, ...]]] = {"python": (".py",), "node": (".js", ".mjs", ".cjs")}
TIMEOUT_S: Final = 30.0
CONCURRENCY: Final = 4
LOCAL_KEY: Final = ("local", "local")

_RUNNERS: Final[Mapping[Runtime, str]] = {"python": "python_runner.py", "node": "node_runner.mjs"}
_NOT_INHERITED: Final = ("AWS_", "AMAZON_", "_AWS_", "_LAMBDA_", "_X_AMZN_", "BOTO_")


class ClusterAccess(NamedTuple):
    """How a handler's SDK reaches Trizone. `key` is one that the cluster has accepted, or a dummy."""

    endpoint: str
    region: str
    key: tuple[str, str] = LOCAL_KEY
    ca_bundle: str = ""


@dataclass(frozen=True)
class Handler:
    """A function's code. `name` is Lambda's `Handler`, and `variables` are set after all others."""

    name: str
    folder: Path
    runtime: Runtime
    interpreter: str
    timeout_s: float = TIMEOUT_S
    concurrency: int = CONCURRENCY
    variables: Mapping[str, str] = field(default_factory=dict)

    @property
    def command(self) -> list[str]:
        """To be run in `folder`."""
        return [self.interpreter, str(Path(__file__).with_name(_RUNNERS[self.runtime]))]

    @property
    def file(self) -> Path | None:
        """None for a module that is installed elsewhere."""
        return _file(self.name, self.folder, self.runtime)

    def environment(self, function_name: str, access: ClusterAccess, inherited: Mapping[str, str]) -> dict[str, str]:
        """Nothing in it leads an SDK to the user's AWS account: no variable, no file and no metadata service."""
        kept = {name: value for name, value in inherited.items() if not name.upper().startswith(_NOT_INHERITED)}
        hosts = (kept.get("no_proxy") or kept.get("NO_PROXY"), "127.0.0.1", urlsplit(access.endpoint).hostname)
        direct = "*" if hosts[0] == "*" else ",".join(filter(None, hosts))
        trust = ("AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS") if access.ca_bundle else ()
        return {
            **kept,
            **dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"), os.devnull),
            **dict.fromkeys(("AWS_REGION", "AWS_DEFAULT_REGION"), access.region),
            **dict.fromkeys(("no_proxy", "NO_PROXY"), direct),
            **dict.fromkeys(trust, os.path.abspath(access.ca_bundle)),
            "AWS_ENDPOINT_URL": access.endpoint,
            "AWS_ACCESS_KEY_ID": access.key[0],
            "AWS_SECRET_ACCESS_KEY": access.key[1],
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_LAMBDA_FUNCTION_NAME": function_name,
            "AWS_LAMBDA_FUNCTION_VERSION": "$LATEST",
            "AWS_LAMBDA_FUNCTION_MEMORY_SIZE": "128",
            "AWS_LAMBDA_LOG_GROUP_NAME": f"/aws/lambda/{function_name}",
            "AWS_LAMBDA_LOG_STREAM_NAME": "local",
            "LAMBDA_TASK_ROOT": str(self.folder),
            "PYTHONUNBUFFERED": "1",
            "PYTHONDONTWRITEBYTECODE": "1",  # cached bytecode misses an edit in the same second that keeps the size
            **self.variables,
            "_HANDLER": self.name,
        }


def find_handler(name: str, folder: Path, runtime: Runtime | None = None, interpreter: str | None = None) -> Handler:
    """The handler, with the runtime of its file and that runtime's usual interpreter. Raises SetupError."""
    module, _, function = name.rpartition(".")
    if not module.strip("./") or not function or "/" in function or not name.isprintable():
        raise SetupError(f"The handler {name!r} is not FILE.FUNCTION, such as app.handler or src/index.handler.")
    if name.startswith(("/", "..")) or "\\" in name:
        raise SetupError(f"The handler {name} must be a path with slashes inside its folder; name that with --folder.")
    if not os.path.isdir(folder):
        raise SetupError(f"There is no folder {folder}.")
    folder = folder.resolve()
    if any(name.endswith(each) for each in sum(SUFFIXES.values(), ())) and os.path.isfile(folder / name):
        raise SetupError(f"The handler {name} is a file; name its function, as in {module}.handler.")
    found = [each for each in SUFFIXES if runtime in (None, each) and _file(name, folder, each)]
    if len(found) > 1:
        raise SetupError(f"{folder} has both Python and JavaScript for the handler {name}; name the runtime.")
    if not found and runtime != "python":
        advice = "compile the TypeScript first" if os.path.isfile(folder / f"{module}.ts") else "name its folder"
        kinds = ".js, .mjs or .cjs" if runtime else ".py, .js, .mjs or .cjs"
        raise SetupError(f"{folder} has no file {module}{kinds} for the handler {name}; {advice}.")
    runtime = found[0] if found else "python"
    if (file := _file(name, folder, runtime)) and _is_utf16(file):
        raise SetupError(f"{file} is saved as UTF-16; save it as UTF-8.")
    wanted = interpreter or ("node" if runtime == "node" else _python_for(folder))
    if (program := shutil.which(wanted)) is None:
        raise SetupError(f"The handler {name} needs the program {wanted}; install it, or name another interpreter.")
    return Handler(name, folder, runtime, os.path.abspath(program))


def _file(name: str, folder: Path, runtime: Runtime) -> Path | None:
    if runtime == "python":
        module = name.removeprefix("./").rpartition(".")[0].replace(".", "/")
        names = [f"{module}.py", f"{module}/__init__.py"]
    else:  # the export may be nested, as in src/index.orders.handler
        parent, slash, rest = name.rpartition("/")
        names = [parent + slash + rest.partition(".")[0] + suffix for suffix in SUFFIXES[runtime]]
    return next((folder / each for each in names if os.path.isfile(folder / each)), None)


def _is_utf16(file: Path) -> bool:
    with suppress(OSError), file.open("rb") as opened:
        return opened.read(2) in (b"\xff\xfe", b"\xfe\xff")
    return False


def _python_for(folder: Path) -> str:
    """That of the folder's virtual environment, of the active one, or Trizone's."""
    for environment in (folder / ".venv", os.environ.get("VIRTUAL_ENV")):
        if environment and os.path.exists(python := Path(environment, "bin", "python")):
            return str(python)
    return sys.executable
