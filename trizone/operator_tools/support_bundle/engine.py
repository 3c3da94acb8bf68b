"""Runs `trizone support-bundle`: collects the state of all regions of a cluster at once, and writes the bundle."""

import asyncio
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from trizone.operator_tools.support_bundle.archive_file import check_destination, write_archive
from trizone.operator_tools.support_bundle.contents import BundleContents, MissingPart, ProcessSummary
from trizone.operator_tools.support_bundle.region import RegionCollector
from trizone.operator_tools.support_bundle.summary import summary_files
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent, ignore_progress


@dataclass(frozen=True)
class BundleOptions:
    """The command's options. `output` is a new file, or a folder for one. `timeout_s` limits the whole collection."""

    output: Path
    timeout_s: float


@dataclass(frozen=True)
class WrittenBundle:
    """The file, the processes that were asked, and what they did not give."""

    path: Path
    processes: Sequence[ProcessSummary]
    missing: Sequence[MissingPart]


def write_support_bundle(
    client: ClusterClient, options: BundleOptions, on_progress: ProgressCallback = ignore_progress
) -> WrittenBundle:
    """Write a bundle of all that answers in time.

    Raises CommandError if the file cannot be written, and ClientError if the client names no usable settings or no
    running data directory.
    """
    now = time.time()
    name = time.strftime("trizone-support-%Y%m%d-%H%M%S", time.gmtime(now))
    path = options.output / f"{name}.tar.gz" if os.path.isdir(options.output) else options.output
    check_destination(path)
    contents = BundleContents()
    regions = [RegionCollector(each, contents, options.timeout_s) for each in client.regions()]
    on_progress(ProgressEvent("status", f"Asking the cluster's processes, for up to {options.timeout_s:g} s"))
    try:
        asyncio.run(_collect(regions))
        files = summary_files(contents, now) | dict(sorted(contents.files.items()))
        write_archive(path, name, files, now)
    finally:
        on_progress(NO_STATUS)  # clears the status line
    return WrittenBundle(path, contents.processes, sorted(contents.missing))


async def _collect(regions: Sequence[RegionCollector]) -> None:
    await asyncio.gather(*(each.collect() for each in regions))
