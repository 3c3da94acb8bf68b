"""dynamodb-admin: its pages in the browser that CHROMIUM names. Arguments: the endpoint, and its packages' folder."""

import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import boto3

TABLE = "admin-pages"


def free_port() -> int:
    """A port that nobody listens on."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


def page(browser: str, address: str, profile: str) -> str:
    """A page's document once its scripts have run."""
    command = [
        browser,
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--window-size=1200,4000",
        f"--user-data-dir={profile}",
    ]
    command += ["--virtual-time-budget=10000", "--dump-dom", address]
    return subprocess.run(command, capture_output=True, text=True, timeout=90, check=True).stdout


def check_pages(browser: str, base: str) -> None:
    """Every page shows what it should."""
    with tempfile.TemporaryDirectory() as profile:
        for path, expected in [
            ("/", [TABLE]),
            (f"/tables/{TABLE}", ["first-item", "second-item", "byG"]),
            (f"/tables/{TABLE}/get", [TABLE]),
            (f"/tables/{TABLE}/meta", ["ACTIVE", "KeySchema", "byG"]),
            (f"/tables/{TABLE}/ttl", ["DISABLED"]),
            (f"/tables/{TABLE}/items/first-item", ["12.5", "nested"]),
            ("/create-table", ["Hash"]),
        ]:
            shown = page(browser, base + path, profile)
            missing = [text for text in expected if text not in shown]
            assert not missing, f"{path} does not show {missing}: {shown[:3_000]}"


def main(url: str, folder: Path) -> None:
    """Make a table, start the program, look at its pages."""
    browser = os.environ["CHROMIUM"]
    index = {"IndexName": "byG", "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}]}
    definition = {
        "TableName": TABLE,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("p", "g")],
        "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
        "GlobalSecondaryIndexes": [{**index, "Projection": {"ProjectionType": "ALL"}}],
    }
    environment = {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", "AWS_REGION": "us-east-1"}
    os.environ.update(environment, AWS_EC2_METADATA_DISABLED="true")
    client = boto3.client("dynamodb", endpoint_url=url, region_name="us-east-1")
    client.create_table(**definition)
    for key in ("first-item", "second-item"):
        item = {"p": {"S": key}, "n": {"N": "12.5"}, "m": {"M": {"nested": {"S": "x"}}}}
        client.put_item(TableName=TABLE, Item=item)
    port = free_port()
    command = [str(folder / "node_modules" / ".bin" / "dynamodb-admin"), "-H", "127.0.0.1", "-p", str(port)]
    command.append("--skip-default-credentials")  # they include a session token, which a cluster with users refuses
    program = subprocess.Popen([*command, "--dynamo-endpoint", url], stdout=subprocess.DEVNULL)
    try:
        wait_for(port)
        check_pages(browser, f"http://127.0.0.1:{port}")
    finally:
        program.terminate()
        program.wait(20)
    client.delete_table(TableName=TABLE)


def wait_for(port: int) -> None:
    """Return once somebody listens."""
    deadline = time.monotonic() + 30
    while True:
        try:
            socket.create_connection(("127.0.0.1", port), 1).close()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
        else:
            return


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
