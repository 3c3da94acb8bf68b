"""Runs `trizone design check`, which tries a design file's access patterns on a temporary cluster."""

import signal
import sys
from contextlib import closing
from pathlib import Path

from trizone.cli.design.printing import print_report
from trizone.data_tools.design.cluster_runs import checked_usage, client_of, create_tables
from trizone.data_tools.design.file.reading import FILE_BYTES_MAX, located, prediction_of
from trizone.data_tools.design.load import run_load
from trizone.data_tools.design.model import DesignError
from trizone.data_tools.design.report import report_of
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.in_process import Cluster
from trizone.toolkit.client.router_client import client_error


def check(path: Path, load_s: int, *, strict: bool, as_json: bool) -> int:
    """Check the design file, print the report, and return the exit code.

    Unless `load_s` is 0, also run a load test for that many seconds. Raises CommandError and ClientError.
    """
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the cluster's folder is removed
    try:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
            prediction = prediction_of(content)
        # The prediction has sample items, and what each pattern should read and cost. A real cluster verifies that.
        design = prediction.sample.design
        with Cluster() as cluster, closing(client_of(cluster.endpoint)) as client:
            create_tables(client, prediction.sample)
            report = report_of(checked_usage(client, prediction), design.prices, design.utilization)
        if load_s:
            print(f"Running the load for {load_s} s, and again if this machine cannot keep the pace.", file=sys.stderr)
            try:
                with located():
                    report = run_load(prediction, report, load_s)
            except DesignError:  # the load test could not run, but the check's own results are still valid
                print_report(report, strict=strict, as_json=as_json)
                raise
    except OSError as error:
        raise CommandError(f"{error.filename or path} cannot be read: {error.strerror}.") from None
    except DesignError as error:
        raise CommandError(f"{path}: {error}") from None
    except ApiError as error:
        raise client_error(error) from None
    return print_report(report, strict=strict, as_json=as_json)
