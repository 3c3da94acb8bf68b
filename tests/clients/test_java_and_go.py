"""The manual's programs in Java and Go: as its commands run them, through failures, and under the check."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import threading
from collections import Counter
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

import boto3
import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, RUN_SECONDS_MAX
from tests.clients.manual import secured_cluster, shell
from tests.clients.projects import (
    CLIENTS_PAGE,
    RECIPES_PAGE,
    environment,
    go_module,
    java,
    java_files,
    java_project,
    require,
    write_files,
)
from tests.support.doc_commands import blocks, page
from tests.support.endpoint import n, new_table, s
from tests.support.launching import pids_of, running, trizone_command
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.faults import Faults

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + RUN_SECONDS_MAX)]

CALLERS = 100  # more than a default retry quota covers
COUNTERS = {
    "java1": lambda: java("Counter", "v1", str(CALLERS)),
    "java2": lambda: java("Counter", "v2", str(CALLERS)),
    "go": lambda: [go_module() / "counter", str(CALLERS)],
}
PROGRAMS = {"java1": lambda: java("VisitsV1"), "java2": lambda: java("Visits"), "go": lambda: [go_module() / "visits"]}


def test_the_java_programs_connect_over_tls(tmp_path):
    require("javac", "mvn")
    text = page(CLIENTS_PAGE, "Java")
    write_files(tmp_path, java_files(CLIENTS_PAGE) | {"pom.xml": blocks(text, "xml")[0]})
    with secured_cluster(tmp_path) as cluster:
        trust = page(CLIENTS_PAGE, "Trusting the cluster's authority")
        printed = shell(blocks(trust, "sh")[0] + blocks(text, "sh")[0], tmp_path, cluster.variables)
    assert re.findall(r"visits: (\d+)", printed) == ["1", "2"]


def test_the_go_program_connects_over_tls(tmp_path):
    require("go")
    text = page(CLIENTS_PAGE, "Go")
    write_files(tmp_path, {"visits.go": blocks(text, "go")[0]})
    with secured_cluster(tmp_path) as cluster:
        assert shell(blocks(text, "sh")[0], tmp_path, cluster.variables) == "visits: 1\n"


@pytest.mark.parametrize("language", COUNTERS)
def test_each_call_counts_once_through_a_killed_leader_and_router(language, tmp_path):
    command, data, log = COUNTERS[language](), tmp_path / "data", tmp_path / "outcomes"

    def goes_on():
        wanted = log.read_text().count("\n") + 3 * CALLERS
        eventually(lambda: log.read_text().count("\n") > wanted, "further calls", timeout=90)

    with running("--port", "0", "--routers", "2", "--data", str(data)) as up, log.open("w") as outcomes:
        endpoint = up.endpoint()
        client = boto3.client("dynamodb", "us-east-1", None, True, None, endpoint, "any", "any")
        client.create_table(**new_table("visits", "page:S"))
        variables = environment(AWS_ENDPOINT_URL_DYNAMODB=endpoint)
        with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=outcomes):
            goes_on()
            with Faults(endpoint).kill(table="visits", key={"page": "home"}):
                goes_on()
            os.kill(pids_of(data)["router-1"], signal.SIGKILL)
            goes_on()
        stored = client.get_item(TableName="visits", Key={"page": s("home")}, ConsistentRead=True)["Item"]["n"]
    assert Counter(log.read_text().splitlines()) == {"ok": int(stored["N"])}


@contextmanager
def silent_once(endpoint):
    """Yield the endpoint of a relay that passes the first UpdateItem on but never its reply.

    With it comes a list of the client's connection for each UpdateItem.
    """
    url, updates = urlsplit(endpoint), []

    def carry(source, target, connection):
        with suppress(OSError), source:
            while data := source.recv(1 << 16):
                if b".UpdateItem" in data:
                    updates.append(connection)
                if source is connection or updates[:1] != [connection]:
                    target.sendall(data)

    def serve(listener):
        with suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection((url.hostname, url.port))
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=carry, args=(*ends, near), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}", updates


@pytest.mark.parametrize("language", PROGRAMS)
def test_a_silent_router_gets_a_retry_in_time(language):
    command = PROGRAMS[language]()
    with Cluster(lazy_partitions=False) as cluster, silent_once(cluster.endpoint) as (endpoint, updates):
        printed = subprocess.check_output(command, env=environment(AWS_ENDPOINT_URL_DYNAMODB=endpoint), timeout=48)
        assert (printed, len(updates)) == (b"visits: 1\n", 2)
        assert cluster.client().scan(TableName="visits", ConsistentRead=True)["Items"][0]["n"] == n(1)


@pytest.mark.parametrize(
    ("project", "line", "test"),
    [(java_project, 0, "countsAVisitOnce"), (go_module, 1, "TestCountsAVisitOnce")],
    ids=["maven", "go"],
)
def test_the_tests_pass_and_the_check_finds_their_bug(project, line, test, tmp_path):
    shutil.copytree(project(), tmp_path, dirs_exist_ok=True, ignore=shutil.ignore_patterns("dependency"))
    plain, checking = (shlex.split(block.splitlines()[line]) for block in blocks(page(RECIPES_PAGE), "sh")[:2])
    subprocess.run(trizone_command(*plain[1:]), cwd=tmp_path, env=environment(), check=True)
    checking.insert(checking.index("--"), "--report=report.json")
    code = subprocess.call(trizone_command(*checking[1:]), cwd=tmp_path, env=environment())
    (finding,) = json.loads((tmp_path / "report.json").read_text())["findings"]
    assert (code, finding["kind"], finding["confirmed"]) == (1, "lost-reply", True)
    assert test in finding["test"]


@pytest.mark.parametrize(("project", "package"), [(java_project, "openjdk"), (go_module, "conda-forge")])
def test_without_java_or_go_their_tests_are_skipped_with_the_remedy(project, package, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(pytest.skip.Exception, match=package):
        project()
