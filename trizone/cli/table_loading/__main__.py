"""The seed's loader as the launcher starts it: python -m trizone.cli.table_loading SEED DATA ENDPOINT [append]."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

from trizone.client.dynamo_client import UNSIGNED
from trizone.client.router_client import ADVICE, client_error
from trizone.client.target import parse_endpoint
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError, CommandError
from trizone.launcher.parent import die_with_parent
from trizone.loading.seeding import seed_cluster
from trizone.local.progress import print_progress_to_stderr

if __name__ == "__main__":
    die_with_parent()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the launcher ends it
    seed, data, endpoint, append = sys.argv[1:]
    try:
        seed_cluster(Path(seed), Path(data), parse_endpoint(endpoint), print_progress_to_stderr, append=bool(append))
    except ApiError as error:
        sys.exit(str(client_error(error, f" {ADVICE}" if error.type in UNSIGNED else "")))
    except (CommandError, ClientError, OSError) as error:
        sys.exit(str(error))
