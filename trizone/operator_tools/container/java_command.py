"""Reads the command line of DynamoDB Local's image, which is that of `java`. Pure.

The flags are those of "DynamoDB local usage notes" in the DynamoDB Developer Guide.
"""

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches

from trizone.errors import CommandError

FLAGS_WITH_VALUE = ("cors", "dbPath", "port")
IGNORED_FLAGS = ("delayTransientStatuses", "disableTelemetry", "optimizeDbBeforeStartup")
FLAGS = (*FLAGS_WITH_VALUE, *IGNORED_FLAGS, "help", "inMemory", "sharedDb", "version")
_FLAG = re.compile(r"-(?!D(?![bB]).*=)")  # not a Java property, unless it looks like -DbPath
_BY_LOWER_CASE = {flag.lower(): flag for flag in ("dbPath", "inMemory")}
"""The flags that decide whether data is kept. A misspelling of one must not be ignored."""
CLASS_PATH_OPTIONS = ("-cp", "-classpath", "--class-path")
USAGE = f"""This is Trizone, which accepts DynamoDB Local's flags:
  -inMemory      keep no data
  -dbPath DIR    keep the data in DIR/trizone
  -port PORT     the endpoint's port (8000)
  -cors ORIGINS  web pages that may call it, separated by commas, or *
  -sharedDb      all access keys share the tables, as they do without it
It ignores Java's options and {", ".join(f"-{flag}" for flag in IGNORED_FLAGS)}."""


@dataclass
class JavaCommand:
    """A parsed command line. `shows` is "help" or "version" if nothing should start."""

    port: int = 8000
    in_memory: bool = False
    shared: bool = False
    db_path: str = ""
    origins: list[str] = field(default_factory=list)
    ignored: list[str] = field(default_factory=list)
    shows: str = ""


def is_java_command(words: Sequence[str]) -> bool:
    """Return whether these arguments are for `java`. Trizone's own begin with a command, -h, --help or --version."""
    first = words[0] if words else ""
    if first == "java" or re.match(r"-[^-]{2}", first):  # a long option with one dash, such as -jar
        return True
    return first.startswith("--") and any("dynamodblocal" in word.lower() for word in words)


def read_java_command(words: Sequence[str]) -> JavaCommand:
    """Parse the arguments of `java`. Raises CommandError for a bad value, or an ambiguous or misspelled flag."""
    command = JavaCommand()
    rest = iter(_split(words))
    for word in rest:
        name, has_value, value = word.lstrip("-").partition("=")
        flag = _flag(name) if word.startswith("-") else ""
        if word == "-jar" or word in CLASS_PATH_OPTIONS:
            next(rest, "")
        elif flag in FLAGS_WITH_VALUE:
            _set(command, flag, value if has_value else next(rest, ""))
        elif flag in ("help", "version"):
            command.shows = flag
        elif flag == "inMemory":
            command.in_memory = True
        elif flag == "sharedDb":
            command.shared = True
        elif _FLAG.match(word) and (meant := get_close_matches(name.lower(), _BY_LOWER_CASE, n=1, cutoff=0.8)):
            raise CommandError(f"There is no flag -{name}. Did you mean -{_BY_LOWER_CASE[meant[0]]}?")
        elif word != "java":
            command.ignored.append(word.partition("=")[0])  # a property's value may be a password
    if command.in_memory and command.db_path:  # the flags contradict each other, so obey the one that keeps data
        command.in_memory = False
        command.ignored.append("-inMemory (because of -dbPath)")
    return command


def _split(words: Sequence[str]) -> list[str]:
    """Split arguments such as "-port 8000", which some Dockerfiles and Compose lists have in one element."""
    parts: list[str] = []
    try:
        for word in words:
            if re.match(r"-[\w-]+ ", word):
                parts.extend(shlex.split(word))
            else:
                parts.append(word)
    except ValueError as error:
        raise CommandError(f"The command cannot be split into words: {error}.") from None
    return parts


def _flag(name: str) -> str:
    """Return the flag that begins with `name` in any letter case, or ""."""
    found = [flag for flag in FLAGS if name and flag.lower().startswith(name.lower())]
    if len(found) > 1:
        raise CommandError(f"-{name} may mean -{' or -'.join(found)}; write it in full.")
    return found[0] if found else ""


def _set(command: JavaCommand, flag: str, value: str) -> None:
    """Validate the value of -dbPath, -cors or -port, and store it in `command`."""
    if not value or value.startswith("-"):
        raise CommandError(f"-{flag} needs a value.")
    if flag == "dbPath":
        command.db_path = value
    elif flag == "cors":
        for origin in (each.strip(" '\"/") for each in value.split(",")):
            if re.fullmatch(r"\*|https?://[^/\s]+", origin):
                command.origins.append(origin)
            else:
                command.ignored.append(f"-cors {origin} (not of the form http://host)")
    elif re.fullmatch(r"[0-9]{1,5}", value) and 0 < int(value) < 65_536:
        command.port = int(value)
    else:
        raise CommandError(f"-port takes a number from 1 to 65535, not {value!r}.")
