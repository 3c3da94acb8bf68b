"""The time and the peak memory of `trizone table backfill` on tables of small items.

python -m bench.features.backfill --items 10000 --write-units 200     # the limit holds
python -m bench.features.backfill --items 100000 1000000              # memory stays flat
"""

import argparse
import json
import re
import subprocess
import sys
import time
from pathlib import Path

from bench.harness.server import exiting_on_sigterm, started_cluster
from trizone.data_tools.loading.schema import schema_with_keys
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

TRANSFORM = """
def convert(item):
    if item["id"] % {every} == 0 and "tier" not in item:
        return item | {{"tier": "basic"}}
"""


@exiting_on_sigterm()
def main() -> None:
    """Print one line for each size."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--items", type=int, nargs="+", default=[100_000, 1_000_000])
    parser.add_argument("--write-units", default="1000000")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="change only one item in N")
    arguments = parser.parse_args()
    with started_cluster([]) as (_, _, data), connect(data).api() as client:
        (data.parent / "tiers.py").write_text(TRANSFORM.format(every=arguments.every))
        for count in arguments.items:
            _load(client, data, table := f"items-{count}", count)
            command = [sys.executable, "-m", "trizone", "table", "backfill", table, "--data", str(data)]
            command += ["--transform", f"{data.parent}/tiers.py:convert", "--write-units", arguments.write_units]
            began = time.monotonic()
            with subprocess.Popen([*command, "--checkpoint", f"{data.parent}/checkpoint.json"]) as process:
                peak = _peak_megabytes(process)
            assert process.returncode == 0
            print(f"{count:,} items: {time.monotonic() - began:.1f} s, peak memory {peak:.1f} MB", flush=True)


def _peak_megabytes(process: subprocess.Popen[bytes]) -> float:
    """Waits for its end. `ru_maxrss` would include this process's memory, from before the exec."""
    kilobytes = 0
    while process.poll() is None:
        if found := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):  # proc(5)
            kilobytes = int(found[1])
        time.sleep(0.05)
    return kilobytes / 1024


def _load(client: RouterClient, data: Path, table: str, count: int) -> None:
    path = data / "archive/buckets" / table / "items.json"
    path.parent.mkdir(parents=True)
    with path.open("w") as file:
        for number in range(count):
            print(json.dumps({"Item": {"id": {"N": str(number)}, "text": {"S": "x" * 80}}}), file=file)
    arn = client.call(
        "ImportTable",
        S3BucketSource={"S3Bucket": table},
        InputFormat="DYNAMODB_JSON",
        TableCreationParameters=schema_with_keys({"id": "N"}).request | {"TableName": table},
    )["ImportTableDescription"]["ImportArn"]
    while "EndTime" not in (found := client.call("DescribeImport", ImportArn=arn)["ImportTableDescription"]):
        time.sleep(0.1)
    assert found["ImportedItemCount"] == count, found


if __name__ == "__main__":
    main()
