"""The list of what a cluster restore has brought back, disabled and left out."""

import shlex
from typing import Literal, NamedTuple

import msgspec

from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

type Kind = Literal["table", "user", "backup", "stack", "mapping", "Kinesis destination", "replica"]
type State = Literal["restored", "earlier", "disabled", "kept", "left out", "failed"]
"""The state "earlier" is restored at an earlier time than wanted, and "kept" is what the cluster has of its own."""


class RestoreEntry(msgspec.Struct, frozen=True):
    """What became of one thing. `command` enables it or adds it again."""

    kind: Kind
    name: str
    state: State
    detail: str
    command: str = ""


class RestoreListing(NamedTuple):
    """The outcomes of a restore so far. Each is reported to `on_progress` as it is added."""

    on_progress: ProgressCallback
    entries: list[RestoreEntry]

    def add(self, kind: Kind, name: str, state: State, detail: str, command: str = "") -> None:
        """Add an entry, and report it as a step."""
        self.entries.append(RestoreEntry(kind, name, state, detail, command))
        subject = name if kind == "table" else f"{kind} {name}"
        self.on_progress(ProgressEvent("step", f"{subject}: {detail}"))
        if command:
            self.on_progress(ProgressEvent("step", f"  {command}"))

    def has(self, kind: Kind, name: str, state: State) -> bool:
        """Return whether there is such an entry."""
        return any((each.kind, each.name, each.state) == (kind, name, state) for each in self.entries)

    def warn(self, text: str) -> None:
        """Report something that needs attention."""
        self.on_progress(ProgressEvent("warning", text))


class AwsCommands(NamedTuple):
    """A formatter of AWS CLI commands. Each names the cluster, so that pasting it never reaches AWS."""

    endpoint: str
    region: str

    def line(self, *words: str) -> str:
        """Return the command with these arguments, quoted for a shell."""
        return shlex.join(("aws", *words, "--endpoint-url", self.endpoint, "--region", self.region))
