"""The kinds of jobs that routers run."""

from trizone.cluster.archive.records import RESTORE
from trizone.cluster.runtime.imports import LazyMapping
from trizone.router.jobs.run import Worker
from trizone.router.transfers.transfer import BULK_PUT, EXPORT, IMPORT


def _worker(kind: str) -> Worker:
    """Return the code for one kind of job. It is imported only now, so that a router can start without it."""
    from trizone.router.backups.restore_job import drop_partial_table, run_restore
    from trizone.router.jobs.new_table import open_table
    from trizone.router.transfers.export_job import run_export
    from trizone.router.transfers.import_jobs import run_bulk_put, run_import

    return {
        EXPORT: Worker(run_export),
        # A failed import keeps its table with the items so far, whereas a failed restore deletes it.
        IMPORT: Worker(run_import, clean_up=open_table),
        BULK_PUT: Worker(run_bulk_put),
        RESTORE: Worker(run_restore, clean_up=drop_partial_table),
    }[kind]


WORKERS = LazyMapping((EXPORT, IMPORT, BULK_PUT, RESTORE), _worker)
