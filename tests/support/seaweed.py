"""SeaweedFS, a real S3-compatible server. It needs the program `weed`, which conda-forge has."""

import json
import subprocess
import time
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from trizone.toolkit.local.ports import HOST, choose

KEY, SECRET = "test-key", "test-secret"
PORTS = tuple(f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc"))


class Seaweed:
    """A context manager. `kill` and `start` keep the data and the endpoint. `settings` are Trizone's for it."""

    def __init__(self, folder: Path, host: str = HOST) -> None:
        self._folder, self._host = folder, host
        self._ports = choose({"weed": PORTS}, {})["weed"]
        self.endpoint = f"http://{host}:{self._ports['s3.port']}"
        self.settings = {"s3_endpoint": self.endpoint, "s3_access_key_id": KEY, "s3_secret_access_key": SECRET}
        self.client = boto3.client(
            "s3",
            endpoint_url=self.endpoint,
            region_name="us-east-1",
            aws_access_key_id=KEY,
            aws_secret_access_key=SECRET,
            config=Config(retries={"total_max_attempts": 1}),
        )
        identity = {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
        (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))

    def start(self) -> None:
        options = self._ports | {
            "dir": ".",
            "ip": self._host,
            "ip.bind": self._host,
            "master.peers": "none",
            "master.telemetry": "false",
            "master.volumeSizeLimitMB": 64,
            "volume.max": 200,
            "s3.config": "s3.json",
            "s3.port.iceberg": 0,
            "s3.localSocket": "s3.sock",
            "filer.localSocket": "filer.sock",
        }
        command = ["weed", "-logtostderr", "server", "-s3", *(f"-{name}={value}" for name, value in options.items())]
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(command, cwd=self._folder, stdout=log, stderr=log)
        deadline = time.monotonic() + 60
        while self._process.poll() is None and time.monotonic() < deadline:
            try:
                self.client.list_buckets()
                return
            except BotoCoreError, ClientError:
                time.sleep(0.2)
        self.kill()
        raise AssertionError((self._folder / "log").read_text()[-2_000:])

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def __enter__(self) -> Seaweed:
        self.start()
        return self

    def __exit__(self, *_) -> None:
        self.kill()
