"""A suite whose workers say where their requests would go. No request is sent, and no name is looked up."""

import multiprocessing
import os
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from urllib.parse import urlsplit

import pytest
from worker_probe import ENDPOINT, destination, destinations

METHODS = os.environ.get("START_METHODS", "forkserver").split()
pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")


def in_executor(method, function):
    with ProcessPoolExecutor(1, multiprocessing.get_context(method)) as pool:
        return pool.submit(function).result()


def in_pool(method, function):
    with multiprocessing.get_context(method).Pool(1) as pool:
        return pool.apply(function)


def port(url):
    return urlsplit(url).netloc


@pytest.fixture(params=METHODS)
def method(request):
    return request.param


@pytest.mark.parametrize("variable", [ENDPOINT, "AWS_ENDPOINT_URL"])
def test_a_test_sends_its_workers_to_its_cluster(method, variable, trizone_cluster, monkeypatch):
    monkeypatch.setenv(variable, trizone_cluster.endpoint)
    assert in_pool(method, destination) == port(trizone_cluster.endpoint)


def test_an_ordinary_tests_workers_reach_the_server(method, trizone_server):
    assert in_executor(method, destinations) == {port(trizone_server.endpoint)}


@pytest.mark.usefixtures("trizone_cluster")
def test_so_do_those_of_a_test_with_a_cluster(method, trizone_server):
    assert in_pool(method, destinations) == {port(trizone_server.endpoint)}


@pytest.mark.usefixtures("trizone_cluster")
def test_so_does_a_program_of_a_test_with_a_cluster(trizone_server, monkeypatch):
    monkeypatch.setenv(ENDPOINT, "https://dynamodb.invalid")
    command = [sys.executable, "-c", "import worker_probe; print(worker_probe.destination())"]
    assert subprocess.check_output(command, text=True).strip() == port(trizone_server.endpoint)


@pytest.mark.parametrize("inner", METHODS)
def test_so_do_nested_workers(method, inner, trizone_server):
    if (method, inner) == ("fork", "forkserver"):
        pytest.skip("Python cannot use its parent's fork server in a forked process")
    assert in_executor(method, partial(in_pool, inner, destinations)) == {port(trizone_server.endpoint)}


def test_a_worker_has_the_keys_of_its_test(method, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "later")
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)
    assert in_pool(method, partial(os.getenv, "AWS_ACCESS_KEY_ID")) == "later"
    assert in_pool(method, partial(os.getenv, "AWS_SESSION_TOKEN")) is None


def list_tables():
    from worker_probe import NAMING_AWS

    return NAMING_AWS.list_tables()["TableNames"]


def test_the_server_answers_a_worker_that_names_aws(method, trizone_server):
    assert in_pool(method, destinations) == {port(trizone_server.endpoint)}  # or else the next line must not run
    assert in_pool(method, list_tables) == []
