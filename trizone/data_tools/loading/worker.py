"""Runs an import in a worker process, so that a damaged or huge file cannot stall the caller or exhaust its memory.

The worker, `python -m trizone.data_tools.loading`, reads an `ImportJob` from its standard input, which keeps the
credentials off its command line. It writes one `WorkerMessage` a line to its standard output. Both are JSON.
"""

import asyncio
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from trizone.data_tools.loading.options import ImportOptions, ImportResult
from trizone.errors import CommandError
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

COMMAND: Final = (sys.executable, "-P", "-m", "trizone.data_tools.loading")
MESSAGE_BYTES_MAX: Final = 2 << 20
"""The longest message is a result with 2,500 tables, of about 400 bytes each."""


class ImportJob(msgspec.Struct):
    """An import to run. `file` is relative to the worker's folder. `variables` override the AWS environment."""

    endpoint: Endpoint
    variables: dict[str, str]
    file: Path
    options: ImportOptions


class WorkerMessage(msgspec.Struct, omit_defaults=True):
    """A line from the worker, with one field set: any number of `progress` events, then a `result` or an `error`."""

    progress: ProgressEvent | None = None
    result: ImportResult | None = None
    error: str = ""


async def import_in_worker(job: ImportJob, folder: Path, on_progress: ProgressCallback) -> ImportResult:
    """Run the job in `folder`, and return its result. Raises CommandError.

    Cancelling the call, as a timeout does, kills the worker. Its temporary files are in `folder`, which the caller
    removes.
    """
    request = msgspec.json.encode(job, enc_hook=str)
    worker = await asyncio.create_subprocess_exec(
        *COMMAND,
        str(os.getpid()),
        cwd=folder,
        env={**os.environ, "TMPDIR": str(folder)},
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=MESSAGE_BYTES_MAX,
        start_new_session=True,  # Ctrl-C is for the caller, and the worker ends with it
    )
    assert worker.stdin is not None
    assert worker.stdout is not None
    try:
        worker.stdin.write(request)
        worker.stdin.close()
        while (message := await _next_message(worker.stdout)).progress:
            on_progress(message.progress)
    finally:
        with suppress(ProcessLookupError):
            worker.kill()
        await worker.communicate()
    if message.result is None:
        raise CommandError(message.error, code=1)
    return message.result


async def _next_message(output: asyncio.StreamReader) -> WorkerMessage:
    try:
        return msgspec.json.decode(await output.readline(), type=WorkerMessage)
    except ValueError, msgspec.DecodeError:  # the line is too long, cut off or missing
        return WorkerMessage(error="The import's process ended unexpectedly, so its tables may be incomplete.")
