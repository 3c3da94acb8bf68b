"""What a run measured, for the summary and for `--report DIR`."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any


@dataclass
class Report:
    """Where a test says what it measured."""

    folder: Path
    lines: list[str] = field(default_factory=list)

    def write(self, name: str, content: dict[str, Any]) -> None:
        """One JSON file."""
        self.folder.mkdir(parents=True, exist_ok=True)
        path = self.folder / f"{name}.json"
        path.write_text(json.dumps(content, indent=1) + "\n")
        self.say(f"{path}")

    def draw(self, name: str, svg: str) -> None:
        """One picture."""
        self.folder.mkdir(parents=True, exist_ok=True)
        path = self.folder / f"{name}.svg"
        path.write_text(svg)
        self.say(f"{path}")

    def say(self, line: str) -> None:
        """One line of the summary."""
        self.lines.append(line)
