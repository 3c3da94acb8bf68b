"""What all recipes share: the page's cluster, user and policy, and failovers under load."""

import json
import os
import re
import statistics
import subprocess
import time
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

from tests.support.doc_commands import blocks, page
from tests.support.waiting import eventually

PAGE = "docs/using/recipes.md"
FAULTS = ("kill", "freeze")
"""A killed node's connections close at once. A frozen one is silent, like a machine without power."""
WAIT_S = 180
ANSWERS = re.compile(r'(?m)^trizone_router_requests_total\{error="(\w*)",operation="(\w+)",status="\d+"\} (\S+)$')
"""The counts of DynamoDB's operations. Those of other APIs have a colon."""


def run(*command, **options):
    """Run a command that must succeed, and return its output."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


def wait_for(condition, what):
    return eventually(condition, what, timeout=WAIT_S, step=0.1)


def _variables_in(output):
    return dict(re.findall(r"(?m)^(AWS_\w+)=(.*)$", output))


def _follow(text):
    """Run a section's commands, and export what they export, and the access key that they print."""
    (block,) = blocks(text, "sh")
    os.environ.update(_variables_in(run("bash", "-ec", f"{block}\nenv")))


def _answers():
    """Return how often the router has answered, by operation and error."""
    processes = json.loads(Path("data/run.json").read_text())["processes"]
    (address,) = (each["metrics"] for each in processes if each["role"] == "router")
    with urllib.request.urlopen(f"http://{address}/metrics") as response:
        found = ANSWERS.findall(response.read().decode())
    return Counter({(operation, error): float(count) for error, operation, count in found})


class Recipe:
    """One section of the page. Creating it starts the cluster, and runs the section's commands."""

    def __init__(self, heading, table):
        self._text, self._table = page(PAGE, heading), table
        Path(f"{heading.lower()}.json").write_text(self.block("json"))
        _follow(page(PAGE, "The cluster"))
        self._admin = _variables_in(run("trizone", "user", "create", "tester", "--admin"))
        _follow(self._text)
        self._of_setup = _answers()

    def block(self, language):
        (found,) = blocks(self._text, language)
        return found

    def trizone(self, *words):
        return run("trizone", *words, env=os.environ | self._admin)

    def answers(self):
        """Return how often the application has got an answer, by operation and error."""
        return _answers() - self._of_setup

    @contextmanager
    def without_leader(self, fault, *options):
        """Kill or freeze the table's leader. After the block, wait until it has a successor, and bring it back."""
        self.trizone("fault", "add", fault, "--table", self._table, *options)
        # Only the fault knows whom it hit, because leaders return to their first node at any time.
        faults = json.loads(self.trizone("fault", "list", "--json"))
        (victim,) = (each["fault"]["node"] for each in faults if each["active"])
        yield
        wait_for(lambda: self._leaders().isdisjoint({victim, None}), f"a successor of {victim}")
        self.trizone("fault", "clear")
        self.trizone("status", "--check", f"--wait={WAIT_S}")

    def _leaders(self):
        partitions = json.loads(self.trizone("status", "--json"))["partitions"]
        return {each["leader"] for each in partitions if each["table"] == self._table}

    def fail_over_under(self, load, *options):
        """Take the leader away in each way while `load` runs, and print how long its steps took."""
        for fault in FAULTS:
            load.wait_for_steps()
            first = len(load.seconds)
            with self.without_leader(fault, *options):
                load.wait_for_steps()
            seconds = load.seconds[first:]
            median, longest = statistics.median(seconds), max(seconds)
            print(f"{fault}: {len(seconds)} times {load.name}, median {median:.3f} s, longest {longest:.2f} s")

    def check_policy(self):
        """Fail if the policy has denied a request, or allows an action that the application has not used."""
        (statement,) = json.loads(self.block("json"))["Statement"]
        answers = self.answers()
        assert not [operation for operation, error in answers if error == "AccessDeniedException"], answers
        assert {f"dynamodb:{operation}" for operation, _ in answers} == set(statement["Action"]), answers


class Load:
    """A context manager that repeats each step in a thread of its own. No step may fail."""

    def __init__(self, name, *steps):
        self.name, self._steps = name, steps
        self.seconds = []
        self._stop = Event()

    def __enter__(self):
        self._pool = ThreadPoolExecutor(len(self._steps))
        self._threads = [self._pool.submit(self._repeat, step) for step in self._steps]
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._pool.shutdown()
        for each in self._threads:
            each.result()

    def _repeat(self, step):
        while not self._stop.is_set():
            began = time.monotonic()
            step()
            self.seconds.append(time.monotonic() - began)

    def wait_for_steps(self):
        """Wait until a step that begins after this call has ended, or raise a step's error."""
        wanted = len(self.seconds) + len(self._steps) + 1

        def has_progressed():
            for each in self._threads:
                if each.done():
                    each.result()
            return len(self.seconds) >= wanted

        wait_for(has_progressed, f"more of {self.name}")


def ask(url, body=None, method=None, headers=None):
    """Send JSON, and return the answer's. Raises OSError, also for an HTTP status of 300 or more."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", **(headers or {})}
    with urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method), timeout=WAIT_S) as response:
        return json.loads(response.read() or "null")


def is_answering(url):
    """Return whether a GET succeeds."""
    try:
        ask(url)
    except OSError:
        return False
    return True


def start(name, *command, **options):
    """Start a program whose output goes to NAME.log."""
    with open(f"{name}.log", "w") as log:
        return subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT, **options)
