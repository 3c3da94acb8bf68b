"""Installs the hook for Node.js, which is in the folder `hook`, and exchanges settings and events with it."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Container, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

import msgspec

from trizone.testing.check.model import Exchange
from trizone.testing.check.project_modules import JAVASCRIPT_SUFFIXES, ProjectModules
from trizone.testing.check.write_journal import COPY_BYTES_MAX, UNGUARDED_FOLDERS, WriteJournal, project_folders
from trizone.testing.server.runner_caches import NO_TURBO_CACHE
from trizone.toolkit.local.aws_environment import (
    DUMMY_KEY,
    ENDPOINT_VARIABLES,
    IGNORES_ENDPOINTS,
    NO_OTHER_KEYS,
    NODE_HOOK,
    node_preload,
)
from trizone.toolkit.terminal.text import printable

_SOURCES: Final = Path(__file__).with_name("hook")
_TEST_CODE: Final = re.compile(
    r"(^|/)(tests?|testing|spec|__tests__|__mocks__)/|[.\-_](test|spec)\.\w+$|(^|/)test(-[^/]*)?\.\w+$"
)
"""Matches the relative paths of tests. The hook uses it too, so it must mean the same in JavaScript."""
_NO_DAEMON: Final = {"NX_DAEMON": "false"}
"""A daemon would outlive the hook's files, and still have them in its NODE_OPTIONS."""
_NO_TASK_CACHE: Final = {"TURBO_FORCE": "false", "TURBO_CACHE": NO_TURBO_CACHE}
"""A plain run uses TURBO_FORCE, with which Turborepo would cache a disturbed run."""
_RESTORED: Final = (*ENDPOINT_VARIABLES, IGNORES_ENDPOINTS, *DUMMY_KEY, *NO_OTHER_KEYS, "AWS_REGION")
"""The variables that the hook sets again if Turborepo has dropped them."""


class HookEvent(msgspec.Struct):
    """A line from the hook: either how a `test` has ended, or what became of the reply to a `request`.

    `looked` says whether the code has read the reply's member for unfinished work, such as UnprocessedItems, and
    `returned` whether it returns that to the test. A later event for a request replaces an earlier one.
    """

    test: str = ""
    outcome: Literal["passed", "assertion", "crash", "error"] = "passed"
    output: str = ""
    request: str = ""
    looked: bool = False
    returned: bool = False


class NodeHook:
    """A copy of the hook in `folder`. A command with `environment` loads it. Sites are relative to `root`.

    The copy finds its settings beside it, so it works wherever either NODE_OPTIONS or PATH arrives. It notes in
    `journal` which of the project's files it changes.
    """

    def __init__(self, folder: Path, root: Path, inherited: Mapping[str, str]) -> None:
        self._folder = folder
        self._root = root
        self.journal = WriteJournal(folder / "journal", project_folders(root))
        self.modules = ProjectModules(root, JAVASCRIPT_SUFFIXES, lambda file: bool(_TEST_CODE.search(file)))
        self._events = folder / "events"
        self._shims = folder / "bin"
        self._shims.mkdir(parents=True)
        for source in _SOURCES.glob("*.cjs"):
            shutil.copyfile(source, folder / source.name)
        main = folder / "main.cjs"
        self._preloads = [node_preload({}, file)["NODE_OPTIONS"] for file in (NODE_HOOK, main)]
        self.environment = {**inherited, **node_preload(inherited, main), **_NO_TASK_CACHE, **_NO_DAEMON}
        path = inherited.get("PATH", os.defpath)
        if shutil.which("node", path=path):
            self._write_shim()
            self.environment["PATH"] = f"{self._shims}{os.pathsep}{path}"

    def begin(self, planned: Sequence[str] | None, *, is_rerun: bool, hides_failures: bool) -> None:
        """Prepare a run of the `planned` tests, or of all. With `hides_failures`, Jest and Vitest end with code 0."""
        self._events.write_bytes(b"")
        self.journal.begin()
        settings = {
            "root": str(self._root),
            "events": str(self._events),
            "journal": {
                "notes": str(self.journal.notes),
                "copyBytesMax": COPY_BYTES_MAX,
                "guarded": self.journal.guarded,
                "unguarded": self.journal.unguarded,
                "unguardedNames": sorted(UNGUARDED_FOLDERS),
            },
            "testCode": _TEST_CODE.pattern,
            "excluded": self.modules.excluded(),
            "planned": planned,
            "isRerun": is_rerun,
            "hidesFailures": hides_failures,
            "preloads": self._preloads,
            "shims": str(self._shims),
            "variables": {name: self.environment[name] for name in _RESTORED},
        }
        (self._folder / "settings.json").write_text(json.dumps(settings))  # orjson refuses paths that are not UTF-8

    def events(self) -> list[HookEvent]:
        """Return the events since `begin`."""
        events = []
        for line in self._events.read_bytes().splitlines():
            with suppress(msgspec.DecodeError):  # a process was killed while it wrote
                events.append(msgspec.json.decode(line, type=HookEvent))
        return events

    def _write_shim(self) -> None:
        script = (_SOURCES / "node.sh").read_text()
        script = script.replace("@PRELOADS@", shlex.join(self._preloads))
        script = script.replace("@SHIMS@", shlex.quote(str(self._shims)))
        if os.path.exists("/bin/bash"):  # dash drops variables with names such as INPUT_TABLE-NAME
            script = script.replace("#!/bin/sh", "#!/bin/bash --posix", 1)
        shim = self._shims / "node"
        shim.write_bytes(os.fsencode(script))
        shim.chmod(0o700)


def outside_test_lines(exchanges: Sequence[Exchange], tests: Container[str]) -> list[str]:
    """Return a warning about the application's sites that none of these tests reaches, or no lines."""
    known = [each for each in exchanges if each.site is not None and not each.origin.is_unknown]
    inside = {each.site for each in known if each.origin.test in tests}
    outside = {str(each.site) for each in known if each.site not in inside}
    if not outside:
        return []
    subject = "1 call site is" if len(outside) == 1 else f"{len(outside):,} call sites are"
    return [
        printable(f"Warning: {subject} not checked ({min(outside)}, for one)."),
        "  Their requests come from outside the tests of Jest or Vitest, as from beforeAll or another process.",
    ]


def unknown_caller_lines(exchanges: Sequence[Exchange]) -> list[str]:
    """Return a warning about the requests whose caller the hook has missed, or no lines if there are none."""
    unknown = [each for each in exchanges if each.origin.is_unknown]
    if not unknown:
        return []
    subject = "1 request has" if len(unknown) == 1 else f"{len(unknown):,} requests have"
    example = min(f"{each.operation} on {each.table}" for each in unknown)
    lines = [f"Warning: {subject} no known caller ({example}, for one), so no line is named and no read is confirmed."]
    if any(each.origin.request for each in unknown):
        lines.append(
            "  A library probably sends on its own, or after long work. If your code calls it, use await there."
        )
    if not all(each.origin.request for each in unknown):
        lines += [
            "  The SDK is probably bundled, or a script replaces NODE_OPTIONS and starts Node by its full path.",
            '  Leave @aws-sdk/* out of the bundle, or write NODE_OPTIONS="$NODE_OPTIONS ..." in the script.',
        ]
    return lines
