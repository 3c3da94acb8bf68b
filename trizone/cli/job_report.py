"""Prints a cluster's background jobs, such as splits, for `trizone jobs`: as a table or as JSON."""

import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from trizone.cluster.catalog.jobs import Job
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.client.work_status import WorkStatus
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.tables import GREEN, RED, YELLOW, Styled, print_table
from trizone.toolkit.terminal.text import progress_bar

ENDED_SHOWN = 10
WATCH_INTERVAL_S = 1.0
_COLOURS = {"RUNNING": YELLOW, "COMPLETED": GREEN, "FAILED": RED}
_COLUMNS = ("job", "kind", "subject", "state", "progress", "seconds", "note")
_CLEAR_SCREEN = "\x1b[H\x1b[J"


def show_jobs(regions: Sequence[Status], *, as_json: bool, everything: bool) -> None:
    """Print the running jobs and then those that ended last."""
    for status in regions:
        jobs, work = status.jobs, {each.id: each for each in status.work}
        ordered = sorted(jobs.items(), key=lambda pair: (not pair[1].running, -pair[1].ended, pair[1].started))
        if as_json:
            print_json([job_summary(job_id, job, work.get(job_id)) for job_id, job in ordered])
            continue
        if len(regions) > 1:
            print(f"region {status.region}")
        running = sum(job.running for job in jobs.values())
        shown = ordered if everything else ordered[: running + ENDED_SHOWN]
        print_table(_COLUMNS, _rows(shown, work), if_empty="no jobs")
        if len(shown) < len(ordered):
            print(f"\n--all shows {len(ordered) - len(shown)} more.")


def watch_jobs(read: Callable[[], Sequence[Status]], *, as_json: bool, everything: bool) -> None:
    """Poll the jobs until none runs. A terminal shows the progress, other output only the final state."""
    live = sys.stdout.isatty() and not as_json
    while True:
        regions = read()
        running = any(job.running for status in regions for job in status.jobs.values())
        if live:
            print(_CLEAR_SCREEN, end="")
        if live or not running:
            show_jobs(regions, as_json=as_json, everything=everything)
        if not running:
            return
        time.sleep(WATCH_INTERVAL_S)


def job_summary(job_id: str, job: Job, work: WorkStatus | None = None) -> dict[str, object]:
    """Describe a job as `trizone jobs --json` shows it."""
    return {
        "id": job_id,
        "kind": job.kind,
        "subject": job.subject,
        "state": job.state,
        "progress": round(job.fraction, 4),
        "remaining_seconds": work.remaining_seconds if work else None,
        "stalled_seconds": work.stalled_seconds if work else 0,
        "started": job.started,
        "ended": None if job.running else job.ended,
        "note": job.note,
        "parts": {
            name: {"done": part.done, "total": part.total, "finished": part.finished}
            for name, part in job.parts.items()
        },
    }


def _rows(jobs: Sequence[tuple[str, Job]], work: Mapping[str, WorkStatus]) -> Iterator[Sequence[object]]:
    for job_id, job in jobs:
        progress = progress_bar(job.fraction) if sys.stdout.isatty() else f"{int(job.fraction * 100)}%"
        end = time.time() if job.running else job.ended
        seconds = max(0, round(end - job.started))
        state = Styled(job.state.lower(), _COLOURS.get(job.state, ""))
        note = "; ".join(filter(None, (work[job_id].outlook if job_id in work else "", job.note)))
        yield job_id, job.kind, job.subject, state, progress, seconds, note
