"""Says how to add an extra to the running installation of Trizone, with a command that needs no clone.

Trizone is in no package index, so a command must never ask for it by its name alone.
"""

import json
import re
import shlex
import sys
from collections.abc import Iterable
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path
from typing import Final
from urllib.request import url2pathname

MODULES: Final = {
    "aws": "botocore",
    "completion": "shtab",
    "console": "nicegui",
    "excel": "openpyxl",
    "ion": "amazon",
}
"""For each extra, a module that shows whether it is installed."""
_OF_AN_EXTRA: Final = re.compile(r"""(?P<requirement>[^;]+); *extra == ['"](?P<extra>\w+)['"]""")


def needs_extra(what: str, extra: str) -> str:
    """Return a message that begins with `what`, as in "The console needs", and ends with the command to run."""
    present = [name for name, module in MODULES.items() if name == extra or find_spec(module)]
    try:
        command = install_command(extra, present, metadata.distribution("trizone"), Path(sys.prefix))
    except metadata.PackageNotFoundError:  # it runs from its sources, as with PYTHONPATH
        return f"{what} the extra trizone[{extra}]. Install Trizone with it."
    return f"{what} the extra trizone[{extra}]. Run: {shlex.join(command)}"


def install_command(extra: str, wanted: Iterable[str], installed: metadata.Distribution, prefix: Path) -> list[str]:
    """Return the command that adds `extra` to the environment at `prefix`, which must end up with all `wanted` ones.

    uv and pipx forget whatever a tool was not installed with, so a tool is installed again from its origin. Any other
    environment, and a tool whose origin is gone, only gets the extra's libraries.
    """
    is_of_uv, is_of_pipx = (prefix / "uv-receipt.toml").exists(), (prefix / "pipx_metadata.json").exists()
    origin = _origin(installed, ",".join(wanted))
    if is_of_uv and origin:
        return ["uv", "tool", "install", "--force", "--python", "{}.{}".format(*sys.version_info), *origin]
    if is_of_pipx and origin:
        return ["pipx", "install", "--force", "--python", str(Path(sys.executable).resolve()), *origin]
    lines = filter(None, map(_OF_AN_EXTRA.fullmatch, installed.requires or ()))
    libraries = [line["requirement"].strip() for line in lines if line["extra"] == extra]
    if is_of_pipx:
        return ["pipx", "inject", prefix.name, *libraries]
    if find_spec("pip"):
        return [sys.executable, "-m", "pip", "install", *libraries]
    return ["uv", "pip", "install", "--python", sys.executable, *libraries]


def _origin(installed: metadata.Distribution, extras: str) -> list[str]:
    """Return an installer's arguments for the place that Trizone came from, or none if that is unknown or gone.

    The record has the form of https://packaging.python.org/en/latest/specifications/direct-url-data-structure/.
    """
    record = json.loads(installed.read_text("direct_url.json") or "{}")
    if not (url := record.get("url")):
        return []
    path = url2pathname(url, require_scheme=True) if url.startswith("file:") else None
    if path and not Path(path).exists():
        return []
    if repository := record.get("vcs_info"):
        revision = repository.get("requested_revision")
        url = f"{repository['vcs']}+{url}" + (f"@{revision}" if revision else "")
    elif path:
        editable = ["--editable"] if record.get("dir_info", {}).get("editable") else []
        return [*editable, f"{Path(path, record.get('subdirectory', ''))}[{extras}]"]
    if folder := record.get("subdirectory"):
        url += f"#subdirectory={folder}"
    return [f"trizone[{extras}] @ {url}"]
