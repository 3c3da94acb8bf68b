"""Removes from a cluster's status all that can hold an item's key or value, for a support bundle. Pure."""

import re
from datetime import UTC, datetime
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from trizone.cluster.catalog.jobs import Job
from trizone.cluster.shown_settings import HIDDEN
from trizone.toolkit.client.findings import StatusFinding, findings_of
from trizone.toolkit.client.status_model import PartitionStatus, Status

HASH_DIGITS_SHOWN: Final = 4
"""Enough to compare the partitions' shares, and too few to confirm a guess of the key at which one was split."""
_DATA: Final = re.compile(r"""\bb'(?:[^'\\]|\\.)*'|\bb"(?:[^"\\]|\\.)*"|\b[0-9a-f]{16,}\b""")
"""Bytes as an error quotes them, and keys or their hashes in hexadecimal."""


def public_status(status: Status) -> dict[str, object]:
    """Return the members of status.json."""
    members = {name: value for name, value in asdict(status).items() if name != "events"}
    return members | {
        "partitions": [_partition(each) for each in status.partitions],
        "sealed_partitions": [_partition(each) for each in status.sealed_partitions],
        "jobs": {id_: _job(job) for id_, job in status.jobs.items()},
        "work": [replace(each, note="") for each in status.work],  # as for jobs
        "problems": [
            replace(each, detail=_without_data(each.detail), remedy=_without_data(each.remedy))
            for each in status.problems
        ],
        "findings": public_findings(status),
        "silent": sorted(status.silent),  # the addresses that did not answer
    }


def public_findings(status: Status) -> list[StatusFinding]:
    """Return all findings, the most severe first."""
    found = findings_of(status)
    return [replace(each, text=_without_data(each.text), remedy=_without_data(each.remedy)) for each in found]


def public_events(status: Status) -> list[dict[str, str]]:
    """Return the events that all members of auto-admin remember, oldest first."""
    return [{"time": iso_time(time), "text": _without_data(text)} for time, text in sorted(status.events)]


def iso_time(seconds: float) -> str:
    """Return a Unix time in ISO 8601."""
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds")


def _partition(partition: PartitionStatus) -> dict[str, object]:
    members: dict[str, object] = msgspec.to_builtins(partition)
    del members["keys"]  # the partition's boundaries, which may contain an item's sort key
    members["range"] = [each[:HASH_DIGITS_SHOWN] for each in partition.range]  # its first and last key hash
    members["unsplittable"] = _without_data(partition.unsplittable)  # the reason why it cannot split
    return members


def _job(job: Job) -> dict[str, object]:
    """Return a job without its checkpoints (they are keys) or its note and details, which may quote an imported row."""
    # Show the failure code only if it looks like an error's name, which cannot be free text with data in it.
    has_code = job.state == "FAILED" and re.fullmatch(r"[A-Z][A-Za-z0-9]+", job.failure_code)
    return {
        "kind": job.kind,
        "subject": job.subject,
        "state": job.state,
        "started": job.started,
        "ended": job.ended or None,
        "fraction": job.fraction,
        "owner": job.owner,
        "attempts": job.attempts,
        "failure_code": job.failure_code if has_code else None,
    }


def _without_data(text: str) -> str:
    return _DATA.sub(HIDDEN, text)
