"""Runs the sections, and saves the results after each."""

import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path

from bench.figures import cluster_sections, request_sections, steady_sections
from bench.figures.record import Figures, Record, Section, Setup, Stamp, UnavailableError, read_record, write_record
from bench.figures.sizes import Size, constants_for

SECTIONS: dict[str, Callable[[Size], Figures]] = {
    "steady": steady_sections.measure_steady,
    "requests": request_sections.measure_requests,
    "partitions": request_sections.measure_partitions,
    "etcd": steady_sections.measure_closed_loops,
    "emulators": request_sections.measure_emulators,
    "background": cluster_sections.measure_background,
    "jobs": cluster_sections.measure_jobs,
    "failover": cluster_sections.measure_failover,
    "data": cluster_sections.measure_data,
    "cold": cluster_sections.measure_cold,
}
FAILED = "it failed"
"""The error itself is only printed, since it may contain paths."""


def run_sections(path: Path, names: Sequence[str], setup: Setup, stamp: Stamp) -> Record:
    """Measure these sections, and replace them in the results file."""
    record = read_record(path)
    for name in names:
        print(f"\n== {name}", flush=True)
        section = _measure(name, setup, stamp)
        record = read_record(path)
        record.sections[name] = section
        write_record(path, record)
    return record


def _measure(name: str, setup: Setup, stamp: Stamp) -> Section:
    began, figures, problem = time.monotonic(), Figures(), ""
    try:
        with constants_for(setup.size):
            figures = SECTIONS[name](setup.size)
    except UnavailableError as error:
        problem = str(error)
    except (Exception, SystemExit) as error:
        if isinstance(error, SystemExit) and isinstance(error.code, int):
            raise  # SIGTERM; a benchmark that gives up exits with a message
        traceback.print_exc()
        problem = FAILED
    return Section(setup, stamp, round(time.monotonic() - began, 1), figures, problem)
