"""One round of one checkout: starts cold clusters, and measures loads and jobs beside light clients."""

import os
import shutil
import tempfile
import time
from argparse import Namespace
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.gigabytes.cluster import evict
from bench.gigabytes.usage import files_in
from bench.harness.server import settle
from bench.latency.clients import PUT_SHARE, Sample, arriving
from bench.servers.cluster import ENDPOINT, NODES, ServerCluster
from bench.servers.counting import NodeCounters
from bench.servers.dataset import Dataset
from bench.servers.host import IsolatedHost, run_tool
from bench.servers.jobs import JOBS, ServerJob
from bench.servers.loads import LOADS
from bench.servers.report import Figures, job_figures, load_figures
from bench.servers.tables import LARGE
from bench.servers.volumes import volume

COLD_START = "cold-start"
"""Gets from the moment when the cluster serves, while its nodes scrub as they do by default."""
COLD_START_UPKEEP = ("scrub_bytes_per_second",)
LIGHT_REQUESTS_PER_SECOND = 100
WARM_UP_SHARE = 0.2
CHANGES_MEMORY_SHARE = 0.25
"""The volumes keep their changes in memory if the images take less than this share of the machine's."""


@dataclass(frozen=True)
class ServerRound:
    """Measures the checkout `source`. Rounds with the same `number` send the same requests."""

    host: IsolatedHost
    sites: Mapping[str, str]
    dataset: Dataset
    options: Namespace
    source: Path
    number: int

    def run(self, names: Sequence[str]) -> Generator[tuple[str, Figures]]:
        """Measure the loads among `names` on one cluster, and each of the others on its own."""
        if loads := [name for name in LOADS if name in names]:
            with self._started("loads") as counters:
                for name in loads:
                    yield name, self._load(counters, name, WARM_UP_SHARE * self.options.seconds)
        if COLD_START in names:
            with self._started(COLD_START, COLD_START_UPKEEP) as counters:
                start = {f"start_{name}": value for name, value in counters.usage().items()}
                yield COLD_START, start | self._load(counters, "gets", 0)
        for name, job in JOBS.items():
            if name in names:
                with self._started(name, job.upkeep, job) as counters:
                    yield name, self._job(counters, job)

    def _load(self, counters: NodeCounters, name: str, warm_up_s: float) -> Figures:
        load, cluster = LOADS[name], counters.cluster
        table = self.dataset.table(load.table, seed=f"{self.number} {name}")
        if warm_up_s:
            load.run(table, warm_up_s)
            _finish_writes(cluster)
        put_share = PUT_SHARE if self.options.light_puts else 0
        with ExitStack() as counting:
            with arriving(ENDPOINT, LIGHT_REQUESTS_PER_SECOND, self.number, put_share) as light:
                used = counting.enter_context(counters.counting())
                measured, items = load.run(table, self.options.seconds)
            if warm_up_s:
                _finish_writes(cluster)
        return load_figures(used, items, light, measured)

    def _job(self, counters: NodeCounters, job: ServerJob) -> Figures:
        progress = job.run(counters.cluster, self.dataset.table(job.table).count)
        items, is_finished = 0.0, True
        with ExitStack() as stack:
            light = stack.enter_context(arriving(ENDPOINT, LIGHT_REQUESTS_PER_SECOND, self.number))
            puts: list[Sample] = []
            if rate := self.options.job_puts:
                next_put = self.dataset.table(LARGE, seed=f"{self.number} job").any_put
                puts = stack.enter_context(arriving(ENDPOINT, rate, self.number, 1, next_put))
            if job.begin:
                job.begin(counters.cluster, self.options.rebuilt_memory or self.options.memory)
            began = time.monotonic()
            with counters.counting(from_start=bool(job.upkeep) and job.counts_start) as used:
                for done in progress:
                    items = done
                    if time.monotonic() > began + self.options.job_seconds:
                        is_finished = False
                        break
        light, puts = ([each for each in samples if each.due_at >= began] for samples in (light, puts))
        return job_figures(used, items, self.dataset.item_bytes, light, puts, is_finished=is_finished)

    @contextmanager
    def _started(self, name: str, upkeep: Sequence[str] = (), job: ServerJob | None = None) -> Iterator[NodeCounters]:
        """Start a cluster on the loaded data. With `upkeep` there is no time to wait for its leaders to settle."""
        options, dataset = self.options, self.dataset
        settings = {"log_segment_bytes": dataset.segment_bytes, **dict.fromkeys(upkeep), **dict(options.set)}
        fits = dataset.images_bytes < CHANGES_MEMORY_SHARE * os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=self.host.folder)))
            stack.callback(self._keep_logs, folder, name)
            dataset.copy_shared_files(folder)
            images = {folder / node: dataset.folder / f"{node}.image" for node in NODES}
            volumes = [
                stack.enter_context(volume(self.host, image, place, changes_in_memory=fits))
                for place, image in images.items()
            ]
            cluster = ServerCluster(folder, self.source, self.sites)
            if job and job.prepare:
                job.prepare(cluster, settings)
            for place, control in zip(images, volumes, strict=True):
                evict(place)
                if not options.memory:
                    _read_into_cache(place / "data/partitions")
                control.limit(options.disk_ms, options.iops, options.disk_megabytes)
            counters = NodeCounters(cluster, volumes)
            late = job.late if job else ""
            stack.enter_context(cluster.running(settings, options.memory, late))
            stores_mb = max(cluster.metric("store_file_bytes")) / 1e6
            print(f"  served after {counters.usage()['seconds']:.1f} s, with {stores_mb:,.0f} MB of stores", flush=True)
            if not (upkeep or late or options.no_settle):
                cluster.wait_for_preferred_leaders()
            counters.take_events()  # those of the start
            yield counters

    def _keep_logs(self, folder: Path, name: str) -> None:
        if self.options.logs:
            kept = self.options.logs / f"{self.number}-{self.source.name}-{name}"
            kept.mkdir(parents=True, exist_ok=True)
            for log in folder.glob("*.log"):
                shutil.copy(log, kept)


def _finish_writes(cluster: ServerCluster) -> None:
    """Wait for the applies, index updates and dirty pages that a load has left, so that they count for that load."""
    cluster.wait_until(lambda: not any(cluster.metric("(?:apply_lag_positions|index_lag_seconds)")), "the followers")
    settle(cluster.node_pids)
    run_tool("sync", "--file-system", *(cluster.folder / node for node in NODES))


def _read_into_cache(folder: Path) -> None:
    for path in files_in(folder):
        with path.open("rb") as file:
            while file.read(1 << 20):
                pass
