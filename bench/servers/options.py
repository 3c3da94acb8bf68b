"""The benchmark's command line."""

import argparse
import tomllib
from collections.abc import Callable, Sequence
from pathlib import Path

from bench.pairs import ROOT
from bench.servers.dataset import ITEMS_BYTES_MIN
from bench.servers.jobs import JOBS
from bench.servers.loads import LOADS
from bench.servers.measuring import COLD_START
from bench.servers.tables import INDEXED
from trizone.cluster.settings import StorageNodeSettings

GROUPS = {"loads": [*LOADS], "jobs": [COLD_START, *JOBS]}
NAMES = [*GROUPS, *GROUPS["loads"], *GROUPS["jobs"]]
ON_INDEXED = {name for name, each in (LOADS | JOBS).items() if each.table == INDEXED}


def make_parser(description: str) -> argparse.ArgumentParser:
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser("python -m bench.servers", description=description, formatter_class=formatter)
    add = parser.add_argument_group("what to measure").add_argument
    add("--only", nargs="*", choices=NAMES, default=[*GROUPS], metavar="NAME", help=f"{', '.join(NAMES)} (all)")
    add("--checkouts", nargs="+", default=[str(ROOT)], metavar="FOLDER|COMMIT", help="in turns, oldest first (this)")
    add("--rounds", type=_number(int, 1), default=1, help="for each checkout (1)")
    add("--seconds", type=_number(float, 0.1), default=8, help="of each load (8)")
    add("--job-seconds", type=_number(float, 0.1), default=30, help="after which a job is left unfinished (30)")
    add("--job-puts", type=_number(float, 0), default=0, metavar="RATE", help="to the large table, beside jobs (0)")
    add("--light-puts", action="store_true", help="the small table gets puts beside loads too, as beside jobs")
    add("--no-settle", action="store_true", help="do not wait for the hand-overs that follow a start")
    add = parser.add_argument_group("data").add_argument
    add("--items", type=_number(int, 200), default=150_000, help="of the large table, 2 MB or more (150000)")
    add("--indexed-items", type=_number(int, 0), default=0, help="of a table with indexes, a stream and expiry (0)")
    add("--item-bytes", type=_number(int, 100, 400_000), default=1_000, help="(1000)")
    add("--keep", type=Path, metavar="FOLDER", help="keep the loaded data here, or use what is here")
    add("--own-data", action="store_true", help="each checkout loads its own data, instead of the first for all")
    add = parser.add_argument_group("servers").add_argument
    add("--memory", type=_number(int, 0), default=128, metavar="MIB", help="of a node; 0: no limit, warm stores (128)")
    add("--rebuilt-memory", type=_number(int, 1), metavar="MIB", help="of the node that is rebuilt (as --memory)")
    add("--disk-ms", type=_number(float, 0), default=1, help="a volume's latency (1)")
    add("--iops", type=_number(int, 1), default=3_000, help="a volume's requests a second (3000)")
    add("--disk-megabytes", type=_number(float, 1), default=125, help="a volume's MB a second (125)")
    add("--round-trip-ms", type=_number(float, 0), default=0, help="between zones (0)")
    add("--link-megabits", type=_number(float, 0), default=0, help="a second into each zone (no limit)")
    add("--loss", type=_number(float, 0, 0.5), default=0, help="the share of packets lost between zones (0)")
    add("--set", type=_setting, action="append", default=[], metavar="NAME=VALUE", help="a setting of the nodes")
    add = parser.add_argument_group("output").add_argument
    add("--json", type=Path, metavar="FILE", help="write all figures here, after each measurement")
    add("--logs", type=Path, metavar="FOLDER", help="keep the processes' logs here")
    return parser


def parse(parser: argparse.ArgumentParser, arguments: Sequence[str] | None) -> argparse.Namespace:
    """Return the checked options, with the groups in `only` replaced by their members."""
    options = parser.parse_args(arguments)
    if options.items * options.item_bytes < ITEMS_BYTES_MIN:
        parser.error(f"--items times --item-bytes must be at least {ITEMS_BYTES_MIN}")
    if options.json and not options.json.parent.is_dir():
        parser.error(f"there is no folder {options.json.parent} for --json")
    if options.keep and options.keep.exists() and not options.keep.is_dir():
        parser.error(f"{options.keep} for --keep is no folder")
    impossible = set() if options.indexed_items else ON_INDEXED
    if asked := impossible.intersection(options.only):
        parser.error(f"set --indexed-items to measure {', '.join(sorted(asked))}")
    options.only = [name for each in options.only for name in GROUPS.get(each, [each]) if name not in impossible]
    return options


def _number(kind: Callable[[str], float], least: float, most: float = 10**9) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not least <= (value := kind(text)) <= most:
            raise argparse.ArgumentTypeError(f"must be between {least} and {most}")
        return value

    return number


def _setting(text: str) -> tuple[str, object]:
    name, _, value = text.partition("=")
    if not (name and value):
        raise argparse.ArgumentTypeError("must be NAME=VALUE")
    if name not in StorageNodeSettings.__struct_fields__:
        raise argparse.ArgumentTypeError(f"storage nodes have no setting {name}")
    try:
        return name, tomllib.loads(f"value = {value}")["value"]
    except tomllib.TOMLDecodeError:
        return name, value
