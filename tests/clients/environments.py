"""Real clients: what to install for each, where, and how its program is run.

The environments are kept outside of the repository, in $TRIZONE_CLIENTS or ~/.cache/trizone-clients.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import venv
from dataclasses import dataclass
from pathlib import Path

from tests.support.packaging import UV
from tests.support.programs import path_of, problem

HOME = Path(os.environ.get("TRIZONE_CLIENTS") or Path.home() / ".cache" / "trizone-clients")
SCRIPTS = Path(__file__).resolve().parent
INSTALL_SECONDS_MAX = 600
RUN_SECONDS_MAX = 600


@dataclass(frozen=True)
class Client:
    """A client: what to install for it, by uv, npm or micromamba, and the program to run."""

    name: str
    program: str
    python: tuple[str, ...] = ()
    node: tuple[str, ...] = ()
    conda: tuple[str, ...] = ()
    needs_browser: bool = False


CLIENTS = (
    Client("boto3", "boto3_client.py", python=("boto3",)),
    Client("aws-cli", "aws_cli.sh", python=("awscli",)),
    Client("sam-cli", "sam_cli.sh", python=("aws-sam-cli",)),
    Client("lib-dynamodb", "lib_dynamodb.mjs", node=("@aws-sdk/client-dynamodb", "@aws-sdk/lib-dynamodb")),
    Client("javascript-streams", "streams.mjs", node=("@aws-sdk/client-dynamodb", "@aws-sdk/client-dynamodb-streams")),
    Client("javascript-signer", "signing.mjs", node=("@smithy/signature-v4",)),
    Client("pynamodb", "pynamodb_models.py", python=("pynamodb",)),
    Client("aioboto3", "aioboto3_client.py", python=("aioboto3",)),
    Client("aiodynamo", "aiodynamo_client.py", python=("aiodynamo", "aiohttp")),
    Client("langchain", "langchain_store.py", python=("langchain-aws",)),
    Client("langgraph", "langgraph_store.py", python=("langgraph-checkpoint-aws",)),
    Client("haystack", "haystack_store.py", python=("dynamodb-haystack",)),
    Client("dynamodb-admin", "dynamodb_admin.py", node=("dynamodb-admin",), needs_browser=True),
)
OPENTOFU = Client("opentofu", "opentofu.sh", conda=("opentofu", "terraform-provider-aws"))


class NotHereError(Exception):
    """A client cannot be installed on this machine; the text says why."""


def prepare(client: Client, folder: Path) -> None:
    """Install the client into `folder`, unless it is there. Raises NotHereError."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("w") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        _prepare(client, folder)


def _prepare(client: Client, folder: Path) -> None:
    ready = folder / "ready"
    wanted = " ".join((*client.python, *client.node, *client.conda))
    if client.python:  # some of these environments import Trizone, so an earlier Python's must not be reused
        wanted += f" on {sys.implementation.cache_tag}"
    if ready.exists() and ready.read_text() == wanted:
        return
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    if client.python:
        venv.create(folder, symlinks=True)
        python = ("--python", str(folder / "bin" / "python"))
        try:
            install([*UV, "pip", "install", "-q", *python, *client.python], folder)
        except NotHereError:  # uv knows nothing of a mirror in pip's settings
            install([sys.executable, "-m", "pip", *python, "install", "-q", *client.python], folder)
    if client.node:
        if lacking := problem("npm"):
            raise NotHereError(lacking)
        (folder / "package.json").write_text('{"private": true}')
        install(["npm", "install", "--no-audit", "--no-fund", "--silent", *client.node], folder)
    if client.conda:
        if lacking := problem("micromamba"):
            raise NotHereError(lacking)
        install(
            ["micromamba", "create", "-qy", "-p", str(folder / "conda"), "-c", "conda-forge", *client.conda], folder
        )
    ready.write_text(wanted)


def install(command: list[str], folder: Path) -> None:
    """Run an installer. Raises NotHereError with what it said last."""
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=INSTALL_SECONDS_MAX, check=False)
    if done.returncode:
        raise NotHereError("\n".join((done.stdout + done.stderr).strip().splitlines()[-3:]))


def command(client: Client, folder: Path, url: str) -> list[str]:
    """How the client's program is started."""
    program = SCRIPTS / client.program
    if client.program.endswith(".sh"):
        return ["sh", str(program), url]
    if client.program.endswith(".mjs"):
        shutil.copy(program, folder)  # node looks for packages beside the program
        return ["node", str(folder / client.program), url]
    python = folder / "bin" / "python"
    return [str(python if python.exists() else sys.executable), str(program), url, str(folder)]


def run(client: Client, url: str) -> str:
    """ "" when the client's program ended well, else what it said. Raises NotHereError."""
    folder = HOME / client.name
    prepare(client, folder)
    path = f"{folder / 'bin'}{os.pathsep}{os.environ['PATH']}"
    environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    if client.needs_browser:
        environment["CHROMIUM"] = path_of("chromium")
    done = subprocess.run(
        command(client, folder, url),
        cwd=folder,
        env={**environment, "PATH": path},
        capture_output=True,
        text=True,
        timeout=RUN_SECONDS_MAX,
        check=False,
    )
    return "" if done.returncode == 0 else done.stdout + done.stderr
