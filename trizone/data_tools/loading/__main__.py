"""The process that `worker.import_in_worker` starts: python -m trizone.data_tools.loading PARENT_PID.

It reads an `ImportJob` from standard input, and writes its progress and result to standard output as JSON lines.
"""

import sys
from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster.system.processes import end_with_parent
from trizone.data_tools.loading.importing import import_path
from trizone.data_tools.loading.worker import ImportJob, WorkerMessage
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError, CommandError
from trizone.toolkit.client.destination import check_not_aws, warn_unless_trizone
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.router_client import ADVICE, RouterClient, client_error
from trizone.toolkit.terminal.progress import ProgressEvent
from trizone.toolkit.terminal.text import printable

TEXT_LENGTH_MAX: Final = 2_000
"""Messages are cut to this length, because one may quote a whole record."""


def _send(message: WorkerMessage) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(message) + b"\n")
    sys.stdout.buffer.flush()


def _send_progress(event: ProgressEvent) -> None:
    _send(WorkerMessage(progress=event._replace(text=printable(event.text[:TEXT_LENGTH_MAX]))))


def _run(job: ImportJob) -> WorkerMessage:
    """Run the import, and return the last message: its result or its error."""
    try:
        check_not_aws(job.endpoint)
        with closing(RouterClient(job.endpoint, job.variables)) as client:
            check_not_aws(client.probe(), client.headers)
            warn_unless_trizone(client.endpoint, client.headers, _send_progress)
            return WorkerMessage(result=import_path(client, job.file, job.options, _send_progress))
    except ApiError as error:
        sentence = str(client_error(error, f" {ADVICE}" if error.type in UNSIGNED else ""))
    except (CommandError, ClientError) as error:
        sentence = str(error)
    return WorkerMessage(error=printable(sentence[:TEXT_LENGTH_MAX]))


def _read_job() -> ImportJob:
    """Decode the job on standard input. The hook turns strings into paths."""
    return msgspec.json.decode(sys.stdin.buffer.read(), type=ImportJob, dec_hook=lambda kind, text: kind(text))


if __name__ == "__main__":
    end_with_parent(int(sys.argv[1]))
    _send(_run(_read_job()))
