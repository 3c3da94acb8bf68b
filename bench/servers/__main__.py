"""Measures three nodes whose stores are larger than their memory, on cloud volumes. It needs Linux and root.

python -m bench.servers --only gets puts backup
python -m bench.servers --checkouts edb68f94 . --rounds 3 --only loads --keep data --json servers.json
"""

import argparse
import json
import sys
import tempfile
from collections.abc import Generator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, build_opener, install_opener

from bench.harness.server import exiting_on_sigterm
from bench.pairs import build, checked_out
from bench.servers import report
from bench.servers.dataset import Dataset
from bench.servers.host import IsolatedHost, missing
from bench.servers.links import linked_sites, one_site
from bench.servers.measuring import ServerRound
from bench.servers.options import make_parser, parse
from bench.servers.report import Figures


def _source(checkout: str, folder: Path, parser: argparse.ArgumentParser) -> Path:
    """Return the folder of a checkout, or of a commit's files."""
    if Path(checkout, "trizone/__main__.py").exists():
        return Path(checkout).resolve()
    return build(checked_out(checkout, Path(tempfile.mkdtemp(prefix=Path(checkout).name, dir=folder)), parser))


def _measure(
    sources: dict[str, Path], options: argparse.Namespace, folder: Path
) -> Generator[tuple[str, str, Figures]]:
    """Load the data with the first checkout or with each, and yield each measurement with its checkout and name."""
    host = IsolatedHost(folder)
    install_opener(build_opener(ProxyHandler({})))  # the namespace has no route to a proxy
    shared = Dataset((options.keep or folder).resolve(), options.items, options.indexed_items, options.item_bytes)
    datasets = {
        each: replace(shared, loader=Path(each).resolve().name) if options.own_data else shared for each in sources
    }
    for checkout, dataset in datasets.items():
        if not dataset.folder.exists():
            dataset.create(sources[checkout])
    link = (options.round_trip_ms, options.link_megabits, options.loss)
    with linked_sites(host, *link) if any(link) else one_site() as sites:
        for number in range(1, options.rounds + 1):
            for checkout in sources if number % 2 else reversed(sources):
                print(f"round {number}, {checkout}", flush=True)
                turn = ServerRound(host, sites, datasets[checkout], options, sources[checkout], number)
                with closing(turn.run(options.only)) as measurements:
                    yield from ((checkout, name, figures) for name, figures in measurements)


def _results(rounds: Mapping[str, Mapping[str, Sequence[Figures]]]) -> dict[str, Any]:
    """Return the rounds with their summaries, and each later checkout's ratios to the first."""
    summaries = {
        checkout: {name: report.summary(each) for name, each in found.items()} for checkout, found in rounds.items()
    }
    first, *others = summaries
    ratios = {f"{other} / {first}": report.ratios(summaries[other], summaries[first]) for other in others}
    return {"rounds": rounds, "summaries": summaries, "ratios": ratios}


@exiting_on_sigterm()
def main(arguments: Sequence[str] | None = None) -> None:
    """Read the options, measure, and print the tables."""
    parser = make_parser(__doc__)
    options = parse(parser, arguments)
    if lacking := missing():
        sys.exit(f"This benchmark needs {', '.join(lacking)}.")
    rounds: dict[str, dict[str, list[Figures]]] = {checkout: {} for checkout in options.checkouts}
    with tempfile.TemporaryDirectory(prefix="trizone-servers-") as folder:
        sources = {checkout: _source(checkout, Path(folder), parser) for checkout in rounds}
        with closing(_measure(sources, options, Path(folder))) as measurements:
            for checkout, name, figures in measurements:
                print(f"{name}: {report.brief(figures)}", flush=True)
                rounds[checkout].setdefault(name, []).append(figures)
                if options.json:
                    content = {"options": vars(options), **_results(rounds)}
                    options.json.write_text(json.dumps(content, indent=1, default=str) + "\n")
    results = _results(rounds)
    for title, rows in (results["summaries"] | results["ratios"]).items():
        for table in report.tables(title, rows):
            print(f"\n{table}", end="")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
