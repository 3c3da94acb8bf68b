"""The files of a support bundle while it is collected, and the list of what it lacks. Pure."""

import re
from dataclasses import dataclass
from itertools import count
from typing import Final

import msgspec

from trizone.cluster.shown_settings import without_url_credentials
from trizone.toolkit.client.findings import StatusFinding

BYTES_MAX: Final = 256 << 20
"""The limit on the total size of all files but the summary, before compression."""
NAME_LENGTH_MAX: Final = 60
REASON_LENGTH_MAX: Final = 500
NO_METRICS: Final = "A cluster in one process has none."
NO_REPORT: Final = "A process of this role does not tell it."


@dataclass(frozen=True, order=True)
class MissingPart:
    """A `part`, such as "metrics", that `source` did not give. The source is a folder of the bundle."""

    source: str
    part: str
    reason: str

    @property
    def is_expected(self) -> bool:
        """Whether the source never has this part, so that a bundle is complete without it."""
        return self.reason in (NO_METRICS, NO_REPORT)


@dataclass(frozen=True)
class ProcessSummary:
    """One process, whose files are in `folder`. Its version and level are None if it did not tell them."""

    folder: str
    role: str
    address: str
    answered: bool
    version: str | None
    supported_feature_level: int | None


class BundleContents:
    """Everything that has been collected so far, in memory.

    `files` are by path. `feature_levels` are by the region's folder, and None where no catalog was received.
    `findings` are by the region's folder too, and lack a region that gave no status.
    """

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        self.files: dict[str, bytes] = {}
        self.missing: list[MissingPart] = []
        self.processes: list[ProcessSummary] = []
        self.feature_levels: dict[str, int | None] = {}
        self.findings: dict[str, list[StatusFinding]] = {}
        self._bytes_left = bytes_max
        self._folders: set[str] = set()

    def new_folder(self, name: str, parent: str = "") -> str:
        """Return an unused path that resembles `name`. It stays within `parent`, and is safe in any shell."""
        safe = re.sub(r"[^a-z0-9]+", "-", name.lower())[:NAME_LENGTH_MAX].strip("-") or "unnamed"
        first = f"{parent}/{safe}" if parent else safe
        paths = (first if number == 1 else f"{first}-{number}" for number in count(1))
        folder = next(path for path in paths if path not in self._folders)
        self._folders.add(folder)
        return folder

    def add(self, folder: str, name: str, content: bytes) -> None:
        """Add a file, or list it as missing if it does not fit."""
        if len(content) > self._bytes_left:
            self.lacks(folder, name, f"Its {len(content):,} bytes exceed the size limit of a bundle.")
        else:
            self._bytes_left -= len(content)
            self.files[f"{folder}/{name}"] = content

    def add_json(self, folder: str, name: str, content: object) -> None:
        """Add a file of indented JSON."""
        self.add(folder, name, indented_json(content))

    def lacks(self, folder: str, part: str, reason: str) -> None:
        """List a part as missing."""
        self.missing.append(MissingPart(folder, part, without_url_credentials(reason)[:REASON_LENGTH_MAX]))


def indented_json(content: object) -> bytes:
    """Return the text of a JSON file."""
    return msgspec.json.format(msgspec.json.encode(content)) + b"\n"
