"""The seed's loader as the launcher starts it: python -m trizone.cli.seed_loader SEED DATA ENDPOINT [append].

With a template's path and options after these, it loads that template's seeds.
"""

from __future__ import annotations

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
        endpoint, files = parse_endpoint(url), None
        if template:
            from trizone.cli.stacks.actions import seeds_of
            from trizone.cli.stacks.commands import template_parser

            files = seeds_of(RouterClient(endpoint), template_parser(argparse.ArgumentParser()).parse_args(template))
        seed_cluster(Path(seed), Path(data), endpoint, print_progress_to_stderr, append=bool(append), files=files)
    except ApiError as error:
        sys.exit(str(client_error(error, f" {ADVICE}" if error.type in UNSIGNED else "")))
    except (CommandError, ClientError, OSError) as error:
        sys.exit(str(error))
