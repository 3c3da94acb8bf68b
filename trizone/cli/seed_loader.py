"""The process that loads a cluster's seed, its initial data, for `trizone up`. The launcher starts it as:

    python -m trizone.cli.seed_loader SEED DATA ENDPOINT APPEND [TEMPLATE OPTION...]

DATA is the cluster's data directory. APPEND is empty unless the seed may write to tables that have items. With a stack
template and its options, it loads the seed files that the template names.
"""

import argparse
import signal
import sys
from pathlib import Path

from trizone.data_tools.loading.seeding import seed_cluster
from trizone.dynamo.errors import ApiError
from trizone.errors import ClientError, CommandError
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.router_client import ADVICE, RouterClient, client_error
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.parent import die_with_parent
from trizone.toolkit.terminal.progress import print_progress_to_stderr

if __name__ == "__main__":
    die_with_parent()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the launcher ends it
    seed, data, url, append, *template = sys.argv[1:]
    try:
        endpoint = parse_endpoint(url)
        files = None
        if template:
            from trizone.cli.stacks.actions import seeds_of
            from trizone.cli.stacks.commands import template_parser

            client = RouterClient(endpoint)
            arguments = template_parser(argparse.ArgumentParser(allow_abbrev=False)).parse_args(template)
            files = seeds_of(client, arguments)
        seed_cluster(Path(seed), Path(data), endpoint, print_progress_to_stderr, append=bool(append), files=files)
    except ApiError as error:
        sys.exit(str(client_error(error, f" {ADVICE}" if error.type in UNSIGNED else "")))
    except (CommandError, ClientError, OSError) as error:
        sys.exit(str(error))
