"""Text for people: escaped text, questions, and commands that can be pasted into a shell."""

from __future__ import annotations

import os
import shlex
import shutil
import sys
import sysconfig
from pathlib import Path

from trizone.errors import CommandError

DELETE_ADVICE = "Nothing was changed; add --delete-items to go ahead."


def printable(text: str) -> str:
    """Return the text with control characters escaped, so that it cannot steer the terminal."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else repr(character)[1:-1] for character in text)


def can_ask() -> bool:
    """Return whether a person can see a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def is_confirmed(consequence: str) -> bool:
    """Show the consequence on the terminal, and return whether the user answers yes."""
    print(f"{consequence}\nType yes to go ahead: ", end="", file=sys.stderr, flush=True)
    return sys.stdin.buffer.readline().strip().lower() in (b"y", b"yes")


def confirm_loss(loss: str, advice: str = DELETE_ADVICE) -> None:
    """Raise CommandError unless the user accepts the loss. Where nobody can be asked, the error gives `advice`."""
    if not can_ask():
        raise CommandError(f"{loss} {advice}", code=1)
    if not is_confirmed(loss):
        raise CommandError("Nothing was changed.", code=1)


def progress_bar(fraction: float, width: int = 20) -> str:
    """Draw a bar such as "[#####---------------]  25%". It rounds down, so only finished work shows 100%."""
    filled = "#" * int(fraction * width)
    return f"[{filled.ljust(width, '-')}] {int(fraction * 100):3}%"


def counted(count: int, noun: str) -> str:
    """Return a count with its noun, such as "1 router" and "2 routers"."""
    return f"{count} {noun}" if count == 1 else f"{count} {noun}s"


def command_line(*arguments: object) -> str:
    """Return a quoted command that runs this installation of Trizone with `arguments`, from any folder."""
    script = Path(sysconfig.get_path("scripts")) / "trizone"
    if not script.exists():
        program = [sys.executable, "-m", "trizone"]
    elif (on_path := shutil.which("trizone")) and script.samefile(on_path) and "VIRTUAL_ENV" not in os.environ:
        program = ["trizone"]
    else:  # another terminal may not have activated the environment
        program = [str(script)]
    return shlex.join([*program, *map(str, arguments)])
