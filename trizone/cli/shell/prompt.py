"""The shell's prompt in a terminal: editing, history, completion and the pager. Only this file uses prompt_toolkit."""

import json
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from prompt_toolkit import PromptSession
from prompt_toolkit.application import get_app
from prompt_toolkit.auto_suggest import AutoSuggestFromHistory
from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document
from prompt_toolkit.filters import is_searching
from prompt_toolkit.history import History, InMemoryHistory
from prompt_toolkit.key_binding import KeyBindings, KeyPressEvent
from prompt_toolkit.keys import Keys

from trizone.cli.shell.completion import suggest
from trizone.cli.shell.options import FORMATS
from trizone.cli.shell.script import entries, is_complete, split_at_command
from trizone.cli.shell.shell import Shell
from trizone.errors import ClientError, CommandError
from trizone.toolkit.terminal.text import printable

PROMPT: Final = "trizone> "
CONTINUATION: Final = "     ... "
PAGER_QUESTION: Final = "-- Space shows more, q stops -- "
HISTORY_ENTRIES_MAX: Final = 1_000
HISTORY_BYTES_MAX: Final = 4 << 20


def converse(shell: Shell, history: History) -> None:
    """Run what the user types until they quit. An error or Ctrl-C skips the rest of that input."""
    session: PromptSession[str] = PromptSession(
        PROMPT,
        multiline=True,
        prompt_continuation=CONTINUATION,
        rprompt=_advice_while_unfinished,
        key_bindings=_editing_keys(),
        history=history,
        auto_suggest=AutoSuggestFromHistory(),
        completer=_ShellCompleter(shell),
        complete_while_typing=False,  # each completion asks the cluster
        complete_in_thread=True,
        enable_suspend=True,
    )
    shell.attach_terminal(_wants_more)
    while not shell.has_quit:
        try:
            text = session.prompt()
        except KeyboardInterrupt:
            continue
        except EOFError:
            return
        _run(shell, text)


def _run(shell: Shell, text: str) -> None:
    if parts := split_at_command(text):
        print("The statement before this command has no semicolon, so it is not run.", file=sys.stderr)
        text = "".join(parts)
    try:
        for entry in entries([text]):
            shell.run(entry.text)
            if shell.has_quit:
                return
    except (CommandError, ClientError) as error:
        sys.stdout.flush()
        print(printable(str(error)), file=sys.stderr)
    except KeyboardInterrupt:
        print("\nStopped.", flush=True)


def _editing_keys() -> KeyBindings:
    keys = KeyBindings()

    @keys.add("enter", filter=~is_searching)
    def run_or_continue(event: KeyPressEvent) -> None:
        """Take the chosen completion, or run the text if it is complete, or else begin a new line."""
        buffer = event.current_buffer
        is_choosing = buffer.complete_state is not None and buffer.complete_state.current_completion is not None
        if is_choosing:
            buffer.complete_state = None
        elif is_complete(buffer.text) or split_at_command(buffer.text):
            buffer.validate_and_handle()
        else:
            buffer.newline(copy_margin=False)

    return keys


def _advice_while_unfinished() -> str:
    text = get_app().current_buffer.text
    return "End with ; or press Ctrl-C" if text.endswith("\n") and not is_complete(text) else ""


def _wants_more() -> bool:
    """Ask whether to show another screen. Raises KeyboardInterrupt for Ctrl-C."""
    keys = KeyBindings()
    keys.add(Keys.Any)(lambda _: None)
    for key in (" ", "enter", "down", "pagedown"):
        keys.add(key)(lambda event: event.app.exit(result=True))
    for key in ("q", "Q", "c-d"):
        keys.add(key)(lambda event: event.app.exit(result=False))
    question: PromptSession[bool] = PromptSession(PAGER_QUESTION, key_bindings=keys, erase_when_done=True)
    return question.prompt()


class _ShellCompleter(Completer):
    def __init__(self, shell: Shell) -> None:
        self._shell = shell

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterator[Completion]:  # noqa: ARG002
        """Yield what may replace the word at the cursor."""
        commands = {command.name: self._choices(command.usage) for command in self._shell.commands}
        with suppress(ClientError, CommandError):
            self._shell.reconnect_after_pause()
            found = suggest(document.text_before_cursor, document.text_after_cursor, self._shell.names, commands)
            yield from (Completion(text, -found.length) for text in found.texts)

    def _choices(self, usage: str) -> Callable[[], Iterable[str]]:
        """Return the function that lists the choices for the first word of a command with this usage."""
        match word := usage.partition(" ")[0].strip("[]"):
            case "TABLE":
                return self._shell.names.tables
            case "NODE":
                return self._nodes
            case "FORMAT":
                return lambda: FORMATS
        return lambda: word.split("|") if "|" in word else ()

    def _nodes(self) -> list[str]:
        return [each.name for each in self._shell.cluster.launched_processes() if each.role == "storagenode"]


def history_in_memory(suggested: Sequence[str] = ()) -> History:
    """Return a history that ends with the shell. The Up key finds `suggested` in its order."""
    return InMemoryHistory(list(reversed(suggested)))


def history_in_file() -> History:
    """Return the history in the user's folder for state."""
    folder = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return _FileHistory(Path(folder, "trizone", "sql-history")) if os.path.isabs(folder) else history_in_memory()


class _FileHistory(History):
    """The latest entries, as lines of JSON in a file that only its owner can read.

    prompt_toolkit's own class creates a file that all can read, never shortens it, and fails in a read-only home.
    """

    def __init__(self, path: Path) -> None:
        super().__init__()
        self._path = path

    def load_history_strings(self) -> Iterator[str]:
        """Yield the entries, the latest first. Shorten the file if it has twice as many as are kept."""
        lines = []
        with suppress(OSError), self._path.open("rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - HISTORY_BYTES_MAX))
            is_long = file.tell() > 0
            lines = file.readlines()
            if is_long or len(lines) > 2 * HISTORY_ENTRIES_MAX:
                self._write(b"".join(lines[-HISTORY_ENTRIES_MAX:]), os.O_TRUNC)
        for line in reversed(lines[-HISTORY_ENTRIES_MAX:]):
            with suppress(ValueError, RecursionError):
                if isinstance(entry := json.loads(line), str):
                    yield entry

    def store_string(self, string: str) -> None:
        """Append an entry, if the file can be written."""
        with suppress(OSError):
            self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self._write(json.dumps(string).encode() + b"\n", os.O_APPEND)

    def _write(self, content: bytes, mode: int) -> None:
        with os.fdopen(os.open(self._path, os.O_WRONLY | os.O_CREAT | mode, 0o600), "wb") as file:
            file.write(content)
