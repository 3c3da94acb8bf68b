"""The recipes of docs/using/javascript-tests.md, run on copies of the projects in examples/javascript.

A copy has the project's test file several times. After each test, and before its table is deleted, the worker waits
for the other one, so both use the table "orders" at the same time.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, RUN_SECONDS_MAX, Client, NotHereError, prepare
from trizone.testing.redirect.summary import NO_REQUESTS

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + RUN_SECONDS_MAX)]

ROOT = Path(__file__).resolve().parents[3]
EXAMPLES = ROOT / "examples/javascript"
FILES = 4  # each of the two workers also runs a second file
MEETING_SECONDS_MAX = 90
SUITE = 'describe("orders", () => {'
ADVANCED = "--config=advanced.config.js"
NO_LAUNCHER = 'exports.launch = () => { throw new Error("The preset found no server."); };'
ONLY_LOCAL_NAMES = """
const dns = require("dns"), { lookup } = dns;
dns.lookup = (name, ...rest) => {
  if (!["localhost", "127.0.0.1"].includes(name)) throw new Error(`${name} is not this machine.`);
  return lookup(name, ...rest);
};
"""


@dataclass(frozen=True)
class Outcome:
    """How a suite ended. `met` has a worker's number for each test at whose end it met the other worker."""

    code: int
    output: str
    met: list[str]

    def assert_passed(self, requests: int) -> None:
        assert self.code == 0, self.output
        assert sorted(self.met) == ["1", "1", "2", "2"], self.output
        assert (f"Trizone served {requests} requests." if requests else NO_REQUESTS) in self.output, self.output

    def assert_collided(self) -> None:
        assert self.code == 1, self.output
        assert "ResourceInUseException" in self.output, self.output


def copy_project(name: str, folder: Path, versions: dict[str, str] | None = None) -> int:
    """Copy the example and install its packages. Returns the free port that replaces 8000 in its files."""
    versions = versions or {}
    packages = json.loads((EXAMPLES / name / "package.json").read_text())["devDependencies"] | versions
    installed = HOME / "-".join(("suite", name, *versions.values()))
    try:
        prepare(Client(name, "", node=("--ignore-scripts", *map("@".join, packages.items()))), installed)
    except NotHereError as reason:
        pytest.skip(str(reason))
    if "@shelf/jest-dynamodb" in packages:
        remove_launcher(installed)
    (folder / "node_modules").symlink_to(installed / "node_modules")
    port = three_free_ports()
    for path in example_files(name):
        (folder / path.name).write_text(path.read_text().replace("8000", str(port)))
    return port


def example_files(name: str) -> list[Path]:
    return [path for path in EXAMPLES.glob(f"{name}/*") if path.is_file()]


def remove_launcher(installed: Path) -> None:
    """Replace the package with which the preset would download DynamoDB Local, whose licence we do not accept."""
    (launcher,) = installed.rglob("node_modules/dynamodb-local")
    shutil.rmtree(launcher)
    launcher.mkdir()
    (launcher / "index.js").write_text(NO_LAUNCHER)


def three_free_ports() -> int:
    """The first of three in a row, because jest-dynalite adds the worker's number to its port."""
    while True:
        with socket.socket() as first, socket.socket() as second, socket.socket() as third:
            first.bind(("127.0.0.1", 0))
            port: int = first.getsockname()[1]
            with suppress(OSError, OverflowError):
                second.bind(("127.0.0.1", port + 1))
                third.bind(("127.0.0.1", port + 2))
                return port


def replace_in(path: Path, old: str, new: str) -> None:
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new))


@contextmanager
def meeting_point(met: list[str]) -> Iterator[str]:
    """The URL of a server that answers only when two requests are waiting, and notes their paths in `met`."""
    barrier = threading.Barrier(2, timeout=MEETING_SECONDS_MAX)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            barrier.wait()
            met.append(self.path.removeprefix("/"))
            self.send_response_only(204)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def run_suite(folder: Path, option: str, *runner_options: str, files: int = FILES) -> Outcome:
    """Run `trizone run OPTION -- npm test` with two workers."""
    met: list[str] = []
    limit_ms = MEETING_SECONDS_MAX * 1000
    (folder / "guard.cjs").write_text(ONLY_LOCAL_NAMES)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    environment |= {"NODE_OPTIONS": f'--require "{folder}/guard.cjs"', "npm_config_update_notifier": "false"}
    suite = ["npm", "test", "--", "--maxWorkers=2", f"--testTimeout={limit_ms}", *runner_options]
    with meeting_point(met) as url:
        meet = f'fetch("{url}/" + (process.env.JEST_WORKER_ID ?? process.env.VITEST_POOL_ID))'
        replace_in(folder / "orders.test.js", SUITE, f"{SUITE} afterEach(() => {meet}, {limit_ms});")
        for number in range(1, files):
            shutil.copy(folder / "orders.test.js", folder / f"orders-{number}.test.js")
        done = subprocess.run(
            [sys.executable, "-m", "trizone", "run", option, "--", *suite],
            cwd=folder,
            env=environment | {"TMPDIR": str(folder)},  # with the timings of an earlier run, Jest may use no workers
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=RUN_SECONDS_MAX,
            check=False,
        )
    return Outcome(done.returncode, done.stdout + done.stderr, met)


@pytest.mark.parametrize(
    ("name", "options"),
    [("jest", ""), ("sdk-v2", ""), ("vitest", ""), ("vitest", "--pool=threads --no-isolate")],
)
def test_workers_have_their_own_tables(tmp_path: Path, name: str, options: str) -> None:
    copy_project(name, tmp_path)
    run_suite(tmp_path, "--isolate", *options.split()).assert_passed(requests=4 * FILES)


@pytest.mark.parametrize("name", ["jest", "sdk-v2", "vitest"])
def test_workers_collide_without_the_recipe(tmp_path: Path, name: str) -> None:
    copy_project(name, tmp_path)
    (tmp_path / "trizone.js").write_text("")
    run_suite(tmp_path, "--isolate", files=2).assert_collided()


@pytest.mark.parametrize("versions", [{}, {"@shelf/jest-dynamodb": "3", "jest": "29"}], ids=["4", "3"])
def test_jest_dynamodb_uses_the_running_server(tmp_path: Path, versions: dict[str, str]) -> None:
    port = copy_project("jest-dynamodb", tmp_path, versions)
    # The preset lists, creates, lists and deletes.
    run_suite(tmp_path, f"--port={port}").assert_passed(requests=4 + 2 * FILES)


@pytest.mark.parametrize(("options", "creations"), [("", 2), (ADVANCED, 1)], ids=["preset", "advanced"])
def test_jest_dynalite_passes_every_request_on(tmp_path: Path, options: str, creations: int) -> None:
    copy_project("jest-dynalite", tmp_path)
    # Creating the table with its data takes three requests, the test two, and deleting the table two.
    run_suite(tmp_path, "--isolate", *options.split()).assert_passed(requests=(3 * creations + 2 + 2) * FILES)


def test_jest_dynalite_never_reaches_trizone_without_the_recipe(tmp_path: Path) -> None:
    copy_project("jest-dynalite", tmp_path)
    (tmp_path / "trizone.cjs").write_text("")
    run_suite(tmp_path, "--isolate").assert_passed(requests=0)


def test_jest_dynalite_workers_collide_on_one_key(tmp_path: Path) -> None:
    copy_project("jest-dynalite", tmp_path)
    replace_in(tmp_path / "trizone.cjs", "${process.env.JEST_WORKER_ID}", "1")
    replace_in(tmp_path / "trizone.cjs", "let reset;", "let reset = true;")
    run_suite(tmp_path, "--isolate", ADVANCED, files=2).assert_collided()
