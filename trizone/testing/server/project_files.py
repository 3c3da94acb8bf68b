"""Reads the files that may configure the tox or pytest which the command of `trizone run` starts."""

import os
import re
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from trizone.toolkit.local.tox_settings import TOX_FILES, read_beginning

PYTEST_FILES: Final = ("pytest.ini", ".pytest.ini", "pytest.toml", ".pytest.toml", *TOX_FILES)
FOLDERS_MAX: Final = 500
"""The search goes level by level. It stops here, so that a command in a large tree starts as soon as in a small one."""
ENTRIES_MAX: Final = 1_000
"""For one folder. A larger one holds data."""
_SKIPPED: Final = frozenset(("node_modules", "site-packages", "__pycache__"))
_WORD: Final = re.compile(r"""[^\s;&|()"']+""")


def project_configurations(
    command: Sequence[str], environment: Mapping[str, str], names: Sequence[str] = TOX_FILES
) -> Iterator[str]:
    """Return the texts of the files that the command names, and of those with these `names` in its folders.

    Unless the command is tox itself, it may change its folder, so those below the current one follow.
    """
    files = []
    for place in _named_places(command, environment):
        files += [os.path.join(place, name) for name in names] if os.path.isdir(place) else [place]
    if command and os.path.basename(command[0]) != "tox":
        files += _files_below(os.curdir, names)
    return filter(None, map(read_beginning, dict.fromkeys(files)))


def _named_places(command: Sequence[str], environment: Mapping[str, str]) -> list[str]:
    """Return the folders and configuration files among the command's words, including those of a shell's script."""
    words = [*command, *(word for argument in command for word in _WORD.findall(argument))]
    words += [word.partition("=")[2] for word in words] + [word[2:] for word in words if word.startswith("-c")]
    after_option = [words[at + 1] for at, word in enumerate(words[:-1]) if word in ("-c", "--conf")]
    named = [word for word in words if word.endswith((".ini", ".cfg", ".toml")) or os.path.isdir(word)]
    return [each for each in (environment.get("TOX_CONFIG_FILE"), *after_option, *named) if each]


def _files_below(top: str, names: Sequence[str]) -> Iterator[str]:
    """Yield the files with these names in and below the folder. It skips hidden folders, links and packages."""
    waiting = deque([top])
    for _ in range(FOLDERS_MAX):
        if not waiting:
            return
        with suppress(OSError), os.scandir(waiting.popleft()) as listing:
            entries = list(islice(listing, ENTRIES_MAX))
            yield from (each.path for each in entries if each.name in names)
            folders = [each for each in entries if each.is_dir(follow_symlinks=False)]
            waiting += sorted(each.path for each in folders if each.name not in _SKIPPED and each.name[0] != ".")
