"""Lists the running jobs, backups and snapshots, each with its progress and remaining time. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from trizone.cluster.catalog.jobs import Job
from trizone.cluster.forecast import outlook
from trizone.cluster.wire import admin_pb2

WORK_NAMED = 10


class WorkStatus(msgspec.Struct, frozen=True):
    """A job, backup or snapshot. `progress` goes from 0 to 1, and `stalled_seconds` is 0 while it moves."""

    id: str
    kind: str
    subject: str
    progress: float
    remaining_seconds: int | None = None
    stalled_seconds: int = 0
    note: str = ""

    @property
    def outlook(self) -> str:
        """The remaining time or the standstill in words, or "" if neither is known."""
        return outlook(self.remaining_seconds, self.stalled_seconds)

    @property
    def is_stuck(self) -> bool:
        """Whether it stands still, and does not merely await its first turn."""
        return bool(self.stalled_seconds and self.progress)

    def is_of(self, table: str) -> bool:
        """Return whether its subject is this table, or one of its indexes or partitions."""
        return self.subject.partition(",")[0].partition("/")[0] == table


def running_work(jobs: Mapping[str, Job], members: Iterable[admin_pb2.StatusReply]) -> tuple[WorkStatus, ...]:
    """Return the catalog's running jobs and the archive's work, with the forecasts of auto-admin's leader.

    What has begun and stands still comes first, and then what is furthest.
    """
    found = {}
    for each in (work for member in members for work in member.work):
        if each.id not in jobs or jobs[each.id].running:
            remaining = each.remaining_s if each.HasField("remaining_s") else None
            progress = round(each.fraction, 4)
            found[each.id] = WorkStatus(
                each.id, each.kind, each.subject, progress, remaining, each.stalled_s, each.note
            )
    for job_id, job in jobs.items():
        if job.running and job_id not in found:
            found[job_id] = WorkStatus(job_id, job.kind, job.subject, round(job.fraction, 4), note=job.note)
    return tuple(sorted(found.values(), key=lambda each: (not each.is_stuck, -each.progress, each.id)))


def describe_work(work: Sequence[WorkStatus], limit: int = WORK_NAMED) -> Iterator[str]:
    """Yield a line for each of the first pieces of work, and one that counts the others."""
    for each in work[:limit]:
        state = ", ".join(filter(None, (f"{int(each.progress * 100)}%", each.outlook)))
        yield f"{each.kind} of {each.subject}: {state}" + (f" ({each.note})" if each.note else "")
    if len(work) > limit:
        yield f"trizone status --details lists all {len(work):,} that are running."
