"""Jobs: the catalog records of long tasks, such as an index backfill. They outlive the processes that work on them."""

from collections.abc import Mapping
from typing import Literal

import msgspec
from msgspec.structs import replace

from trizone.cluster.catalog.records import RecordKind

type JobState = Literal["RUNNING", "COMPLETED", "FAILED", "CANCELLED"]

ENDED_JOBS_MAX = 200
"""How many ended jobs of each kind the catalog keeps."""
ENDED_JOBS_KEPT_S = 90 * 86_400
"""As long as DynamoDB lists exports and imports."""
INDEX_JOB = "index"
_NO_DETAIL = msgspec.Raw(b"{}")


class PartProgress(msgspec.Struct, frozen=True, omit_defaults=True):
    """The progress of one part, in the job's own unit. `total` is an estimate, and 0 if unknown."""

    done: int = 0
    total: int = 0
    finished: bool = False
    checkpoint: bytes = b""
    """Where a worker resumes."""

    @property
    def fraction(self) -> float:
        """The share that is done, from 0 to 1."""
        if self.finished:
            return 1.0
        return min(1.0, self.done / self.total) if self.total else 0.0


class Job(msgspec.Struct, frozen=True, omit_defaults=True):
    """One long task on the table with the id `table`. Times are seconds since the Unix epoch."""

    kind: str
    table: int
    subject: str
    """What it works on, for people."""
    started: float
    state: JobState = "RUNNING"
    ended: float = 0.0
    parts: dict[str, PartProgress] = {}
    """By partition id or by file. Auto-admin sums them up after the job has ended."""
    note: str = ""
    """Why it waits, or how it ended."""
    owner: str = ""
    """The worker that claimed it, for kinds that any process may run."""
    detail: msgspec.Raw = _NO_DETAIL
    """The kind's own parameters and results, as JSON."""
    heartbeat: int = 0
    """The owner raises it to show that it is alive."""
    attempts: int = 0
    """How many workers have claimed it since it last made progress."""
    cancelling: bool = False
    """A user asked to cancel it, and its worker has not stopped yet."""
    damaged_object: str = ""
    """The key of the archive's object that made it fail, which auto-admin then checks."""
    is_set_back: bool = False
    """A forced recovery may have undone what it wrote or read, so the next worker ends it as failed."""

    @property
    def running(self) -> bool:
        """Whether it has not ended."""
        return self.state == "RUNNING"

    @property
    def fraction(self) -> float:
        """The share that is done, from 0 to 1. Parts are weighted by their totals once all of these are known."""
        parts = self.parts.values()
        if self.state == "COMPLETED":
            return 1.0
        total = sum(part.total for part in parts)
        if total and all(part.total or part.finished for part in parts):
            return sum(part.fraction * part.total for part in parts) / total
        return sum(part.fraction for part in parts) / max(1, len(parts))

    def details[Value](self, detail_type: type[Value]) -> Value:
        """The decoded `detail`."""
        return msgspec.json.decode(self.detail, type=detail_type)

    def with_details(self, detail: object) -> Job:
        """The job with a new `detail`."""
        return replace(self, detail=msgspec.Raw(msgspec.json.encode(detail)))

    def with_progress(self, parts: Mapping[str, PartProgress]) -> Job:
        """The job with these parts added or replaced."""
        return replace(self, parts={**self.parts, **parts})

    @property
    def failure_code(self) -> str:
        """The FailureCode of a failed transfer or restore, whose note is stored as "code: message"."""
        return self.note.partition(": ")[0]

    def ended_as(self, state: JobState, now: float, note: str = "") -> Job:
        """The job in a final state. A job that has already ended keeps its first outcome."""
        return replace(self, state=state, ended=now, note=note) if self.running else self


JOBS = RecordKind("job", Job)


def index_job_id(index_table: int) -> str:
    """The id of the job that backfills the global index with this table id."""
    return f"{INDEX_JOB}-{index_table}"
