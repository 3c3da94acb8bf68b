"""The steps of a partition's life, and what is recorded of each."""

import re
import sys
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import urlopen

import uvloop

from bench.gigabytes.cluster import Cluster, wait_until
from bench.gigabytes.items import ITEM_BYTES
from bench.gigabytes.jobs import back_up, rebuild_follower
from bench.gigabytes.life.records import StepRecord
from bench.gigabytes.usage import NODE, ROLES, disk_bytes, run_file
from bench.harness.calls import call, prepare
from bench.harness.devices import read_device
from bench.harness.sampling import sampling
from bench.pairs import ROOT
from bench.steady.generating import Trace, flags_for_endpoint, generating, latencies
from bench.steady.items import TABLE, VersionedItems, word_text
from bench.steady.loads import PARTITION_RATES, Load
from trizone.toolkit.client.status_model import PartitionStatus

STEPS = ("load", "overwrite", "serve", "kill", "rebuild", "scrub", "backup", "split")
GROWING_STEPS = ("load", "split")
"""After an interruption, these do only what is left. The others begin again."""
LOADED, GROWN = 0.95, 1.01
"""The partition's items after the load, and at its split, as shares of `partition_bytes`."""
OVERWRITTEN = 10
"""The items whose numbers divide by this belong to the steps, and the others, once they are loaded, to the clients."""
CLIENTS_PATIENCE = "1h"
"""How long a request may fail. A slow start is a figure of the run, and does not end it."""
SETTINGS = ("partitions_per_table=1", "split_interval=86400")
"""The second keeps the load from splitting the partition for its heat, and from moving its leader."""
QUICK_SCRUB = {"scrub_interval": 20, "scrub_bytes_per_second": 512 << 20}
"""At the default limit, the scrub of a full partition would take most of an hour beside clients."""
SETTLE_S = 45.0
"""After a start, any replica may win the election, and hands over to the preferred leader within this time."""
DISK_INTERVAL_S = 1.0


class Life:
    """One cluster in `folder`, whose only table has one partition that splits at `partition_bytes`."""

    def __init__(self, folder: Path, partition_bytes: int, options: Namespace) -> None:
        self._options = options
        self._loaded = int(LOADED * partition_bytes / ITEM_BYTES)
        self._grown = int(GROWN * partition_bytes / ITEM_BYTES)
        self._items = VersionedItems(folder, self._grown, word_text())
        settings = [*SETTINGS, f"partition_bytes={partition_bytes}", *options.set]
        self._cluster = Cluster(folder / "data", ROOT, settings)
        self._scrubs_quickly = False

    @contextmanager
    def running(self, *, was_interrupted: bool) -> Iterator[None]:
        """Run the cluster, and learn what became of the puts of an interrupted run."""
        cluster = self._cluster
        try:
            with cluster.meter.sampling():
                cluster.start(self._scrub_options())
                if TABLE in call(cluster.endpoint, "ListTables", {})["TableNames"]:
                    self._delete_unfinished_backups()
                    self._settle()
                    if was_interrupted:
                        uvloop.run(self._items.check(cluster.endpoint, was_interrupted=True))
                else:
                    prepare(cluster.endpoint, TABLE)
                yield
        finally:
            cluster.kill()

    def run(self, name: str) -> StepRecord:
        """Measure one step beside the clients, and then check all items. Raises WrongItemsError."""
        cluster, meter = self._cluster, self._cluster.meter
        self._use_scrub(quickly=name == "scrub")
        share = 1.0 if name == "serve" else self._options.beside
        epoch, pids = max(each.epoch for each in self._partitions()), self._pids()
        partitions = {each.partition for each in self._partitions()}
        with self._clients(share) as trace, self._watching_disks() as disks:
            meter.take_peaks()
            used_before, device_before, began = meter.totals(), read_device(cluster.data), time.monotonic()
            rounds = getattr(self, f"_{name}")() or 1.0
            seconds, device = time.monotonic() - began, read_device(cluster.data)
            used, peaks = meter.totals() - used_before, meter.take_peaks()
        served = trace.due_between(began, began + seconds)
        answered = [each.kind for each in trace.answered_between(began, began + seconds)]
        gets, puts = latencies(served, "get"), latencies(served, "put")
        if name == "kill":
            self._settle()
        uvloop.run(self._items.check(cluster.endpoint))
        # A child begins in the epoch after its parent's, without an election.
        elections = max(each.epoch - epoch - (each.partition not in partitions) for each in self._partitions())
        return StepRecord(
            item_bytes=len(self._items) * ITEM_BYTES,
            seconds=seconds,
            cpu_seconds=sum(used[role, "cpu"] for role in ROLES),
            heap_bytes=peaks[NODE, "heap"],
            disk_bytes=max(disks),
            disk_reads=device.reads - device_before.reads if device and device_before else 0,
            disk_writes=device.writes - device_before.writes if device and device_before else 0,
            gets_per_second=answered.count("get") / seconds,
            puts_per_second=answered.count("put") / seconds,
            get_p99_seconds=gets.percentile(0.99),
            put_p99_seconds=puts.percentile(0.99),
            slowest_seconds=max(gets.percentile(1), puts.percentile(1)),
            retried=sum(bool(each.reconnections or each.refusals) for each in served),
            elections=elections,
            restarts=len(self._pids() - pids),
            mismatches=int(sum(self._counted("scrub_mismatches").values())),
            rounds=rounds,
        )

    def _clients(self, share: float) -> AbstractContextManager[Trace]:
        """Send this share of DynamoDB's rates during a block, and compare each get with the last acknowledged put."""
        flags = [*flags_for_endpoint(self._cluster.endpoint), f"-reserved={OVERWRITTEN}"]
        flags += [f"-patience={CLIENTS_PATIENCE}", f"-seed={time.time_ns()}"]  # the same keys again would be warm
        load = Load(share * PARTITION_RATES.gets, share * PARTITION_RATES.puts)
        return generating(flags, self._items, self._loaded, load)

    def _load(self) -> None:
        uvloop.run(self._items.put_all(self._cluster.endpoint, self._items.absent(self._loaded)))

    def _overwrite(self) -> None:
        uvloop.run(self._items.put_all(self._cluster.endpoint, range(0, self._loaded, OVERWRITTEN)))

    def _serve(self) -> None:
        time.sleep(self._options.seconds)

    def _kill(self) -> None:
        """Kill all processes at once, and wait until all replicas work again, behind the port that the clients use."""
        self._cluster.kill()
        self._cluster.start([f"--port={urlsplit(self._cluster.endpoint).port}"])
        self._wait_for_replicas()

    def _rebuild(self) -> None:
        rebuild_follower(self._cluster, TABLE)

    def _scrub(self) -> float:
        """Wait until each node has checked as many rows as there are items. Return the nodes' average rounds."""
        checked_rows = partial(self._counted, "scrub_rows_checked")
        count, before = len(self._items), checked_rows()
        wait_until(lambda: all(rows - before[node] >= count for node, rows in checked_rows().items()), "a scrub")
        return (sum(checked_rows().values()) - sum(before.values())) / (count * len(before))

    def _backup(self) -> None:
        back_up(self._cluster.endpoint, TABLE)

    def _delete_unfinished_backups(self) -> None:
        """Delete the backup of an interrupted step, which would go on beside the next one."""
        for each in call(self._cluster.endpoint, "ListBackups", {})["BackupSummaries"]:
            if each["BackupStatus"] == "CREATING":
                call(self._cluster.endpoint, "DeleteBackup", {"BackupArn": each["BackupArn"]})

    def _split(self) -> None:
        """Add items until the partition is full, and wait until its children work."""
        uvloop.run(self._items.put_all(self._cluster.endpoint, self._items.absent(self._grown)))
        wait_until(lambda: len(self._partitions()) > 1, "the split")
        self._wait_for_replicas()

    def _partitions(self) -> list[PartitionStatus]:
        return [each for each in self._cluster.partitions() if each.table == TABLE]

    def _wait_for_replicas(self) -> None:
        wait_until(self._cluster.catching_up(), "all replicas")

    def _use_scrub(self, *, quickly: bool) -> None:
        """Restart the cluster, unless it already scrubs at this pace."""
        if quickly != self._scrubs_quickly:
            self._scrubs_quickly = quickly
            self._cluster.stop()
            self._cluster.start(self._scrub_options())
            self._settle()

    def _scrub_options(self) -> list[str]:
        """Return the options of `trizone up` for the scrub's pace. A cluster remembers a setting until it is unset."""
        if self._scrubs_quickly:
            return [f"--set={name}={value}" for name, value in QUICK_SCRUB.items()]
        given = {setting.partition("=")[0] for setting in self._options.set}
        return [f"--unset={name}" for name in QUICK_SCRUB if name not in given]

    def _settle(self) -> None:
        """Wait until a start's elections and hand-overs are over, so that they count for no step."""
        self._wait_for_replicas()
        time.sleep(self._options.settle_seconds)

    def _pids(self) -> set[int]:
        return {process["pid"] for process in run_file(self._cluster.data)["processes"]}

    def _counted(self, counter: str) -> dict[str, float]:
        """Return each node's sum of this counter over its labels."""
        sums = {}
        for process in run_file(self._cluster.data)["processes"]:
            if process["role"] == NODE:
                with urlopen(f"http://{process['metrics']}/metrics", timeout=60) as page:
                    found = re.findall(rf"(?m)^trizone_storagenode_{counter}_total\S* (\S+)$", page.read().decode())
                sums[process["name"]] = sum(map(float, found)) if found else sys.exit(f"A node lacks {counter}.")
        return sums

    @contextmanager
    def _watching_disks(self) -> Iterator[list[int]]:
        """Collect the nodes' bytes, without the trash."""
        samples: list[int] = []

        def sample() -> None:
            with suppress(FileNotFoundError):  # a node's folder is being emptied
                samples.extend(sizes.total() - sizes["trash"] for sizes in map(disk_bytes, self._cluster.nodes))

        with sampling(sample, DISK_INTERVAL_S):
            yield samples
        sample()
