"""Runs `trizone support-bundle`, and reads the file that it writes."""

import json
import tarfile
import uuid
from pathlib import Path

from tests.support.launching import called
from tests.support.markers import decoded


class Bundle:
    """`files` are by their path within the bundle's own folder."""

    def __init__(self, path: Path) -> None:
        with tarfile.open(path) as archive:
            self.files = {each.name.partition("/")[2]: archive.extractfile(each).read() for each in archive}
        self.summary = self.json("summary.json")
        self.processes = {each["folder"].partition("/")[2]: each for each in self.summary["processes"]}
        self.missing = {
            (each["source"].split("/")[-1], each["part"]): each["reason"] for each in self.summary["missing"]
        }

    def json(self, path: str):
        """The content of one file."""
        return json.loads(self.files[path])

    def answered(self) -> set[str]:
        """The folders of the processes that gave anything."""
        return {name for name, process in self.processes.items() if process["answered"]}

    def reveals(self, *texts: str) -> list[str]:
        """Those of the texts that any file holds, also in hexadecimal or base64."""
        forms = list(decoded(b"\0".join(self.files.values())))
        return [text for text in texts if any(text.encode() in form for form in forms)]


def collected(folder: Path, *options: str, code: int | None = 0, run=called) -> Bundle:
    """Run the command, which must end with `code`, if that is given."""
    path = folder / f"{uuid.uuid4()}.tar.gz"
    done = run("support-bundle", "--output", str(path), *options)
    assert code in (None, done.returncode), done.stderr
    return Bundle(path)
