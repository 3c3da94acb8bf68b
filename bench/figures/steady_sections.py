"""The sections that `bench.steady` measures beside etcd: steady loads, and closed loops."""

import subprocess

from bench.figures.record import Figures, UnavailableError
from bench.figures.sizes import Size
from bench.figures.tables import GET, OURS, PUT, STEADY_LOADS, steady_row
from bench.harness import etcd
from bench.harness.modes import MODES
from bench.pairs import ROOT
from bench.steady import measuring
from bench.steady.generating import program
from bench.steady.loads import parse_load
from bench.steady.measuring import Plan, measure
from bench.steady.servers import Version

VERSIONS = (Version(OURS, ROOT),)
CLOSED_LOOP_PARTITIONS = 3
"""As in the other sections on requests."""


def measure_steady(size: Size) -> Figures:
    """Measure latency and cores at fixed rates. A row is named by its mode, store, load and server."""
    figures, executable = Figures(), _built_etcd(size)
    for mode in MODES:
        for store, loads in STEADY_LOADS.items():
            plan = Plan(VERSIONS, executable, mode, measuring.STORES[store], loads, size.rounds, size.headline_s)
            for turn in measure(plan):
                row = f"{steady_row(mode, store, turn.load)}: {turn.server}"
                print(f"{row}, round {turn.round}", flush=True)
                figures.add(row, {name: round(value, 4) for name, value in turn.figures.items()})
                figures.note_failures(row, turn.figures["retried"])
    return figures


def measure_closed_loops(size: Size) -> Figures:
    """Measure the rates of both modes and of etcd, by server."""
    figures, executable = Figures(), _built_etcd(size)
    rows = {
        parse_load(f"get@{size.connections}"): GET,
        parse_load("get@1"): f"{GET}, 1 connection",
        parse_load(f"put@{size.connections}"): PUT,
        parse_load("put@1"): f"{PUT}, 1 connection",
    }
    sizes = (measuring.STORES["small"], list(rows), size.rounds, size.headline_s, CLOSED_LOOP_PARTITIONS)
    for mode in MODES:
        for turn in measure(Plan(VERSIONS, executable, mode, *sizes)):
            server = f"{turn.server} deployed" if mode == "deployed" else turn.server
            print(f"{rows[turn.load]}: {server}, round {turn.round}", flush=True)
            figures.add(rows[turn.load], {server: round(turn.figures["answers a second"], 2)})
            figures.note_failures(f"{rows[turn.load]}, {server}", turn.figures["retried"])
    return figures


def _built_etcd(size: Size) -> str:
    """Build the generator and etcd, and return the latter."""
    if size.is_tiny and not etcd.installed_program():
        raise UnavailableError("etcd is not installed")
    try:
        program()
        return etcd.program()
    except (SystemExit, subprocess.CalledProcessError) as error:
        raise UnavailableError("Go is missing, or could not build etcd and the load generator") from error
