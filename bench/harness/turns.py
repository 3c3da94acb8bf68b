"""Installs `turn_probe.py` in the services, and reports the longest turns of their event loops."""

import json
import os
import shutil
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

LONG_S = 0.005
CALLBACKS_SHOWN = 3


def install_probe(folder: Path) -> None:
    """Make all services that start from now on record their turns in this folder."""
    shutil.copy(Path(__file__).with_name("turn_probe.py"), folder / "sitecustomize.py")
    os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, (str(folder), os.environ.get("PYTHONPATH"))))


def recorded(folder: Path, began: float, ended: float) -> Iterator[tuple[str, list[tuple[float, str]]]]:
    """Yield each service's name and its records of this period: CPU seconds, and a callback's name or "" for a turn."""
    for path in sorted(folder.glob("*.turns")):
        rows = map(json.loads, path.read_text().split("\n")[:-1])  # the last line may be incomplete
        yield path.stem, [(seconds, name) for at, seconds, name in rows if began <= at <= ended]


def long_turns(folder: Path, began: float, ended: float) -> Iterator[str]:
    """Yield lines about each service's long turns in this period, and about the callbacks behind them."""
    for service, records in recorded(folder, began, ended):
        found = [(seconds, name) for seconds, name in records if seconds > LONG_S]
        turns = [seconds for seconds, name in found if not name]
        if turns:
            summary = f"{len(turns)} turns over {1e3 * LONG_S:.0f} ms, {sum(turns):.2f} s in all"
            yield f"  {service}: {summary}, the longest {1e3 * max(turns):.0f} ms"
            yield from _callbacks([each for each in found if each[1]])


def _callbacks(found: list[tuple[float, str]]) -> Iterator[str]:
    by_outermost = defaultdict(list)
    for seconds, name in sorted(found, reverse=True):
        by_outermost[name.partition(" > ")[0]].append((seconds, name))
    for group in list(by_outermost.values())[:CALLBACKS_SHOWN]:
        seconds, name = group[0]
        yield f"    {len(group):4} x up to {1e3 * seconds:4.0f} ms  {name}"
