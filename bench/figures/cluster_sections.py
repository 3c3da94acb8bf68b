"""The sections on a cluster's own work: background jobs, failovers, growing data, and data beyond memory."""

import json
import math
import subprocess
import sys
import tempfile
from argparse import Namespace
from pathlib import Path

from bench import elections, sick_nodes
from bench.figures.record import Figures, UnavailableError
from bench.figures.sizes import Size
from bench.gigabytes.__main__ import measure as measure_gigabytes
from bench.gigabytes.items import ITEM_BYTES
from bench.harness.server import running_cluster
from bench.latency.__main__ import LatencyRun
from bench.latency.activities import ACTIVITIES
from bench.latency.clients import KINDS
from bench.latency.report import percentile_ms
from bench.pairs import ROOT
from bench.servers.host import missing

BESIDE = ("calm", "import", "backup", "restore", "export", "split", "index", "load", "batch-3mb")
JOBS = tuple(name for name in BESIDE if ACTIVITIES[name].is_job)
FAILOVER_PUTS_PER_SECOND = 40
DATA_STEPS = ("rest", "restart", "rebuild", "split")
COLD_LOADS = ("gets", "queries", "puts")


def measure_background(size: Size) -> Figures:
    """Measure small requests beside each activity, and the jobs' speed beside them."""
    return _measure_activities(size, BESIDE, size.arrivals_per_second)


def measure_jobs(size: Size) -> Figures:
    """Measure the jobs' speed without clients."""
    return _measure_activities(size, JOBS, 0)


def _measure_activities(size: Size, names: tuple[str, ...], rate: float) -> Figures:
    options = Namespace(only=names, megabytes=size.job_megabytes, rate=rate, seconds=size.activity_s, flags="")
    figures = Figures()
    with tempfile.TemporaryDirectory(prefix="trizone-latency-") as folder:
        run = LatencyRun(options, Path(folder))
        for seed in range(size.rounds):
            for name, found in run.round(ROOT, seed):
                if found.samples:
                    figures.add(name, {f"{kind}_p99_ms": percentile_ms([found], kind, 0.99) for kind in KINDS})
                if megabytes := found.moved_bytes / 1e6:
                    speeds = {"mb_per_second": megabytes / found.seconds, "cpu_s_per_gb": 1e3 * found.cpu_s / megabytes}
                    figures.add(name, speeds)
                figures.note_failures(name, sum(sample.has_failed for sample in found.samples))
    return figures


def measure_failover(size: Size) -> Figures:
    """Measure a leader's death as clients see it, in turns with the recovery of many tables."""
    figures = Figures()
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder:
        data = Path(folder, "data")
        with running_cluster(data, elections.GATHERED) as (endpoint, _):
            elections.create_tables(endpoint, size.tables)
        for _ in range(size.rounds):
            found = sick_nodes.measure("killed", sick_nodes.Load(size.failover_s, 0, FAILOVER_PUTS_PER_SECOND))
            for name, measured in (("put", found.puts), ("get", found.reads)):
                slowest_s = max(measured.latencies)
                figures.add("clients", {f"{name}_s": sick_nodes.TIMEOUT_S if math.isinf(slowest_s) else slowest_s})
                figures.note_failures(name, measured.errors)
            figures.add("tables", elections.measure(data, size.tables))
    return figures


def measure_data(size: Size) -> Figures:
    """Load a new cluster in each round, and measure its disk, heap, restart, rebuild and split."""
    figures, options = Figures(), Namespace(set=[], idle_seconds=size.rest_s)
    for _ in range(size.rounds):
        found = measure_gigabytes(ROOT, size.data_gigabytes, DATA_STEPS, options)
        derived = {
            "items_per_second": size.data_gigabytes * 1e9 / ITEM_BYTES / found["load"],
            "disk_mb": found["disk"] / 1e6,
            "heap_mb": found["heap"] / 1e6,
            "peak_heap_mb": found["peak heap"] / 1e6,
        }
        figures.add("items", {**found, **derived})
    return figures


def measure_cold(size: Size) -> Figures:
    """Measure tables larger than memory. `bench.servers` enters namespaces for good, so it gets its own process."""
    if lacking := missing():
        raise UnavailableError(f"it needs {', '.join(lacking)}")
    with tempfile.TemporaryDirectory(prefix="trizone-bench-") as folder:
        output = Path(folder, "servers.json")
        command = [sys.executable, "-m", "bench.servers", f"--json={output}", f"--rounds={size.rounds}"]
        command += [f"--items={size.cold_items}", f"--seconds={size.cold_load_s}", "--only", *COLD_LOADS]
        _run_to_its_end([*command, "--no-settle"] if size.is_tiny else command)
        (rounds,) = json.loads(output.read_text())["rounds"].values()
    figures = Figures()
    for name, measurements in rounds.items():
        for found in measurements:
            figures.add(
                name, {column: value for column, value in found.items() if "_per_" in column or "p99" in column}
            )
            figures.note_failures(name, found["failures"] + found["small_failures"])
    return figures


def _run_to_its_end(command: list[str]) -> None:
    """Run a benchmark. An interrupt lets it remove its devices, whereas `subprocess.run` would kill it."""
    with subprocess.Popen(command, cwd=ROOT, start_new_session=True) as process:
        try:
            process.wait()
        finally:
            process.terminate()
            process.wait()
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
