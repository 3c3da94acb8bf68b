"""Claims jobs from the catalog and runs them.

A router claims a job by compare-and-set and then saves it every second. It stops working when a save fails. Other
routers take over a job whose record has not changed for `TAKEOVER_S` on their own clocks, without their stalls.
"""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import cached_property, partial
from typing import Final

from msgspec.structs import replace

from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.cluster.objects.store import ObjectStoreError, StoreUnavailableError
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.runtime.tasks import Tasks, start, stop, unwrap
from trizone.dynamo.errors import ApiError
from trizone.router.jobs.run import SAVE_TIMEOUT_S, ClaimLostError, JobContext, JobFailedError, JobRun, Worker

HEARTBEAT_S: Final = 1.0
TAKEOVER_S: Final = HEARTBEAT_S + SAVE_TIMEOUT_S + 3.0
JOBS_AT_ONCE: Final = 4
ATTEMPTS_MAX: Final = 10
"""A job fails after this many routers died with it and made no progress: it may be what kills them."""
OUTAGE_MAX_S: Final = 900.0
"""How long a job retries without progress while a partition or the object store is unavailable."""
PAUSE_MAX_S: Final = 10.0
RELEASE_S: Final = 1.0
SET_BACK: Final = "The table may have lost items in a forced recovery. Start the operation again"

_log = logging.getLogger(__name__)


class JobRunner:
    """Runs the jobs for which it has `workers`, oldest first."""

    def __init__(self, name: str, context: JobContext, workers: Mapping[str, Worker]) -> None:
        self._name = name
        self._context = context
        self._workers = workers
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._runs: dict[str, JobRun] = {}
        self._time = RunningTime(context.clock, 2 * HEARTBEAT_S)
        # Each running job's record, and since when it has been unchanged.
        self._seen: dict[str, tuple[Job, float]] = {}
        self._supervised = Tasks()

    @cached_property
    def _owner(self) -> str:
        return f"{self._name}/{self._context.random.bytes(6).hex()}"

    def start(self) -> None:
        """Watch the catalog for jobs."""
        self._supervised.restarting("job_watch", self._watch_catalog)

    async def close(self) -> None:
        """Stop working, and release the jobs so that other routers continue at once."""
        runs = list(self._runs.values())
        # Without workers, no further job is claimed.
        self._workers = {}
        await self._supervised.stop()
        for run in runs:
            run.job = replace(run.job, owner="", attempts=0)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(RELEASE_S):
                await asyncio.gather(*(run.save() for run in runs), return_exceptions=True)

    async def _watch_catalog(self) -> None:
        catalog = self._context.catalog
        while True:
            self._claim_free_jobs()
            epoch, version = catalog.topology.at
            await catalog.wait_for(epoch, version + 1, HEARTBEAT_S if self._seen else 60.0)

    def _claim_free_jobs(self) -> None:
        """Start a task for each job that has no owner, is this router's, or whose owner has gone silent.

        A job that is being cancelled only needs to be ended, so it may exceed `JOBS_AT_ONCE`.
        """
        now, before = self._time.now(), self._seen
        self._seen = {
            job_id: before[job_id] if job_id in before and before[job_id][0] == job else (job, now)
            for job_id, job in JOBS.all(self._context.catalog.topology.records).items()
            if job.running and job.kind in self._workers
        }
        for job_id, (job, since) in sorted(self._seen.items(), key=lambda each: each[1][0].started):
            free = job.owner in ("", self._owner) or now - since > TAKEOVER_S
            if free and job_id not in self._tasks and (len(self._tasks) < JOBS_AT_ONCE or job.cancelling):
                self._tasks[job_id] = self._supervised.restarting("job", partial(self._own, job_id, job))
                self._tasks[job_id].add_done_callback(partial(self._ended, job_id))

    def _ended(self, job_id: str, task: asyncio.Task[None]) -> None:
        del self._tasks[job_id]
        if not task.cancelled():
            self._claim_free_jobs()

    async def _own(self, job_id: str, seen: Job) -> None:
        """Claim the job if its record is still as `seen`, and run it to its end."""

        def claim(job: Job | None) -> Job | None:
            if job != seen:
                return job
            attempts = seen.attempts + (seen.owner != self._owner)
            return replace(seen, owner=self._owner, heartbeat=seen.heartbeat + 1, attempts=attempts)

        try:
            job = await self._context.catalog.changes.change_record(JOBS, job_id, claim)
            # A worker must not start on a catalog so old that it lacks the job's table.
            current = job == JOBS.get(self._context.catalog.topology.records, job_id)
            if job is not None and current and job.running and job.owner == self._owner:
                self._runs[job_id] = JobRun(job_id, job, self._context)
                await _run_to_end(self._runs[job_id], self._workers[job.kind])
        except ClaimLostError, ApiError:
            _log.debug("job %s is not claimed: auto-admin is down, or another router has it", job_id)
            await asyncio.sleep(HEARTBEAT_S)
        finally:
            self._runs.pop(job_id, None)


async def _run_to_end(run: JobRun, worker: Worker) -> None:
    """Run the worker, clean up after a failure, and save the job's final state. Raises ClaimLostError."""
    try:
        if run.job.is_set_back:
            raise JobFailedError("InternalServerError", SET_BACK)
        if run.job.attempts > ATTEMPTS_MAX:
            raise JobFailedError("InternalServerError", f"{ATTEMPTS_MAX} routers stopped while they ran the job")
        await _with_heartbeats(run, worker.work, cancellable=True)
        run.job = run.job.ended_as("COMPLETED", run.context.clock.wall())
    except JobFailedError as error:
        if worker.clean_up is not None:
            with contextlib.suppress(JobFailedError):
                await _with_heartbeats(run, worker.clean_up, cancellable=False)
        run.job = run.job.ended_as("CANCELLED" if error.cancelled else "FAILED", run.context.clock.wall(), str(error))
    await run.save()
    _log.info("%s of %s is %s", run.job.kind, run.job.subject, run.job.state, extra={"note": run.job.note})


async def _with_heartbeats(run: JobRun, work: Callable[[JobRun], Awaitable[None]], *, cancellable: bool) -> None:
    """Run `work`, and save the job every `HEARTBEAT_S` meanwhile. If `cancellable`, a user's request stops it."""
    task = start(lambda: _with_retries(run, work))
    try:
        while not (cancellable and run.job.cancelling):
            await asyncio.wait([task], timeout=HEARTBEAT_S)
            if task.done():
                return unwrap(task.result())
            await run.save()
        raise JobFailedError("Cancelled", "The operation was cancelled by a request", cancelled=True)
    finally:
        await stop(task)


async def _with_retries(run: JobRun, work: Callable[[JobRun], Awaitable[None]]) -> None:
    """Call `work` again after errors that may pass. Raises JobFailedError and ClaimLostError."""
    clock, checkpoint, since = run.context.clock, None, 0.0
    while True:
        try:
            return await work(run)
        except ObjectStoreError as error:
            failure, transient = JobFailedError(error.code, str(error)), isinstance(error, StoreUnavailableError)
            if isinstance(error, ArchiveDamagedError):
                run.job = replace(run.job, damaged_object=error.name)
        except ApiError as error:
            failure, transient = JobFailedError(error.type, error.message), error.status >= 500
        except JobFailedError, ClaimLostError:
            raise
        except Exception as error:
            _log.exception("job %s failed", run.id)
            raise JobFailedError("InternalServerError", "The router's log has the cause") from error
        # An outage is timed from the first failure after the last checkpoint.
        if run.checkpoint != checkpoint:
            checkpoint, since = run.checkpoint, clock.boottime()
        outage_s = clock.boottime() - since
        if not transient or outage_s > OUTAGE_MAX_S:
            raise failure
        run.job = replace(run.job, note=f"retrying after {failure}")
        await asyncio.sleep(min(PAUSE_MAX_S, 0.2 + outage_s / 2))
