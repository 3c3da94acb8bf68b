"""Prepares what one process of a Lambda handler starts with: its code, its layers and its search paths.

Lambda has the code in /var/task and the layers in /opt, so search paths that name those are rewritten to local folders.
The process runs `python_runner.py` or `node_runner.mjs`, which read their settings as JSON from one variable.
"""

import json
import os
import secrets
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from trizone.testing.handlers.definition import Handler
from trizone.testing.handlers.layers import merge_layers, module_folders, relocated
from trizone.testing.handlers.python_runner import SETTINGS_VARIABLE, in_code
from trizone.testing.handlers.sources import choose_code
from trizone.toolkit.local.aws_environment import node_preload

_SEARCH_PATHS: Final = frozenset(("PATH", "NODE_PATH", "PYTHONPATH"))


class Launch:
    """The `code` and `environment` of one process.

    The constructor reads and writes files, and raises SetupError and OSError. It writes only to a temporary folder.
    """

    def __init__(self, handler: Handler, environment: Mapping[str, str]) -> None:
        code = choose_code(handler.name, handler.folder, handler.runtime, handler.build)
        self.code = code
        self._scratch: TemporaryDirectory[str] | None = None
        today = time.strftime("%Y/%m/%d", time.gmtime())
        self.environment = {
            "AWS_LAMBDA_LOG_STREAM_NAME": f"{today}/[$LATEST]{secrets.token_hex(16)}",
            "LAMBDA_TASK_ROOT": str(code.folder),
            **environment,
            **node_preload(environment),
            "_HANDLER": code.name,
        }
        layered: list[str] = []  # the layers' folders of modules
        libraries = [str(folder) for folder in handler.libraries]
        settings: dict[str, Any] = {}
        if handler.hides_system_packages:
            settings["hidesSystemPackages"] = True
        self._rewrite_search_paths(lambda path: in_code(path, str(code.folder)))
        if handler.layers:
            opt = self._path("opt")
            merge_layers(handler.layers, opt)
            layered = module_folders(opt, handler.runtime, handler.lambda_runtime)
            settings["opt"] = str(opt)
            settings["layers"] = [os.path.realpath(each.folder) for each in handler.layers]
            self._rewrite_search_paths(lambda path: relocated(path, opt))
            self._set_paths("PATH", self.environment.get("PATH", os.defpath), str(opt / "bin"))
        if code.entry:  # a source file that the Node runner must compile before it can load the handler
            libraries = [str(folder) for folder in node_libraries(code.entry.parent)] + libraries
            compiler = {"esbuild": str(code.esbuild)} if code.esbuild else {"typescript": str(code.typescript)}
            settings["bundle"] = {
                "entry": str(code.entry),
                **compiler,
                "options": handler.build.options or {},
                "folder": str(self._path("")),
            }
        if handler.runtime == "node":
            # Lambda's default NODE_PATH ends with the code's root, and a function's own replaces the default.
            root = "" if "NODE_PATH" in handler.variables else str(code.folder)
            self._set_paths("NODE_PATH", *layered, self.environment.get("NODE_PATH", ""), *libraries, root)
        self.environment[SETTINGS_VARIABLE] = json.dumps({**settings, "layered": layered, "libraries": libraries})

    def bundled_files(self) -> list[str]:
        """Return the project's files that the process has bundled or compiled."""
        if self._scratch is not None:
            with suppress(OSError, ValueError):
                return list(json.loads(self._path("inputs.json").read_bytes()))
        return []

    def close(self) -> None:
        """Delete the temporary folder."""
        if self._scratch is not None:
            self._scratch.cleanup()

    def _path(self, name: str) -> Path:
        """Return a path in the temporary folder, which is created on first use."""
        self._scratch = self._scratch or TemporaryDirectory(prefix="trizone-handler-", ignore_cleanup_errors=True)
        return Path(self._scratch.name, name)

    def _rewrite_search_paths(self, rewrite: Callable[[str], str]) -> None:
        for name in self.environment.keys() & _SEARCH_PATHS:
            paths = [rewrite(path) for path in self.environment[name].split(os.pathsep)]
            self._set_paths(name, *paths)

    def _set_paths(self, name: str, *paths: str) -> None:
        self.environment[name] = os.pathsep.join(filter(None, paths))


def node_libraries(folder: Path) -> list[Path]:
    """Return the folders in which Node looks for the packages of a file in `folder`."""
    return [each / "node_modules" for each in (folder, *folder.parents)]
