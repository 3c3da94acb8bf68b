"""The console in Chromium: load times, live updates, idle CPU, and what an open page costs the cluster.

python -m bench.console [--tables 500 --items 1000000]
"""

import argparse
import statistics
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import cycle

import uvloop
from playwright.sync_api import Browser, Page

from bench.harness import load
from bench.harness.browser import chromium, running_console, visit
from bench.harness.requests import create_table, http_request, key_of
from bench.harness.server import cpu_seconds, megabytes, started_cluster
from bench.pairs import median_interval
from trizone.faults import Faults
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

NODE = "us-east-1c-1"
HIDE_TAB = """Object.defineProperty(document, "visibilityState", {value: "hidden"});
document.dispatchEvent(new Event("visibilitychange"))"""


def send(endpoint: str, requests: Callable[[], bytes | None], connections: int = 64) -> float:
    """Requests a second. They run in a thread, because Playwright occupies this thread's event loop."""
    with ThreadPoolExecutor(1) as pool:
        measured = pool.submit(uvloop.run, load.run(endpoint, requests, connections)).result()
    assert not measured.errors
    return len(measured.latencies) / measured.seconds


def fill(endpoint: str, tables: int, items: int) -> None:
    """The table `items` has the items, and `changes` a stream."""

    def batches() -> Iterator[bytes]:
        for start in range(0, items, 25):
            puts = [{"PutRequest": {"Item": key_of(number)}} for number in range(start, min(items, start + 25))]
            yield http_request(endpoint, "BatchWriteItem", {"RequestItems": {"items": puts}})

    def create(name: str) -> None:
        stream = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}}
        client.create_and_wait(create_table(name) | (stream if name == "changes" else {}))

    client = RouterClient(parse_endpoint(endpoint))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(create, ["items", "changes", *(f"table-{number}" for number in range(tables - 2))]))
    send(endpoint, partial(next, batches(), None), 8)


def seconds_until(page: Page, selector: str, text: str, started: float) -> float:
    """The time since `started` at which an element has the text."""
    shown = "([selector, text]) => document.querySelector(selector)?.textContent.includes(text)"
    page.wait_for_function(shown, arg=[selector, text], polling=20, timeout=120_000)
    return time.perf_counter() - started


def measure_pages(page: Page, url: str) -> None:
    """The first page has a new console process and an empty browser cache."""
    pages = {"/": NODE, "/tables": "changes", "/tables/items": "item-", "/tables/items/model": "item-"}
    for path, text in (pages | {"/lab?table=items": "Lookups", "/requests": "By shape"}).items():
        started = time.perf_counter()
        visit(page, url + path)
        print(f"page {path}: {seconds_until(page, '.content', text, started):.2f} s")


def measure_updates(page: Page, url: str, endpoint: str) -> None:
    """From a change's acknowledgement to its appearance."""
    client, faults, delays = RouterClient(parse_endpoint(endpoint)), Faults(endpoint), []
    visit(page, f"{url}/tables/changes/stream")
    for number in range(5):
        client.call("PutItem", TableName="changes", Item=key_of(number))
        delays.append(seconds_until(page, "tbody", key_of(number)["pk"]["S"], time.perf_counter()))
    print(f"stream record: at most {max(delays):.2f} s")
    visit(page, url)
    for stop, state in ((faults.freeze, "frozen"), (faults.kill, "killed")):
        seconds_until(page, "h1 + .badge", "ok", 0)
        with stop(NODE):
            print(f"{state} node: {seconds_until(page, '.zones', state, time.perf_counter()):.2f} s")


def measure_cost(browser: Browser, url: str, endpoint: str, turns: int, seconds: float) -> None:
    """Gets and puts, in turns with the cluster page open and closed. The browser shares the cluster's cores."""
    requests = cycle(
        [
            http_request(endpoint, operation, {"TableName": "items", member: key_of(number)})
            for number in range(1000)
            for operation, member in (("PutItem", "Item"), ("GetItem", "Key"))
        ]
    )
    ratios = []
    with browser.new_page() as page:  # one for all turns: starting a page keeps the browser busy for a while
        for turn in range(turns):
            rates = {}
            for is_open in (True, False) if turn % 2 else (False, True):
                if is_open:
                    visit(page, url)
                else:
                    page.goto("about:blank")
                send(endpoint, load.for_seconds(requests, seconds))
                rates[is_open] = send(endpoint, load.for_seconds(requests, seconds))
            ratios.append(rates[True] / rates[False] - 1)
    low, high = median_interval(ratios)
    print(f"requests a second while open: {statistics.median(ratios):+.1%} ({low:+.1%} to {high:+.1%})")


def measure_cpu(title: str, pid: int, seconds: float) -> None:
    """Of the console's process."""
    before = cpu_seconds([pid])
    time.sleep(seconds)
    print(f"{title}: {(cpu_seconds([pid]) - before) / seconds:.1%} of a core, {megabytes([pid]):.0f} MB")


def main() -> None:
    """Print all measurements."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", type=int, default=5)
    parser.add_argument("--items", type=int, default=10_000)
    parser.add_argument("--turns", type=int, default=6)
    parser.add_argument("--seconds", type=float, default=3, help="of each turn")
    arguments = parser.parse_args()
    with started_cluster([]) as (endpoint, _, _), chromium() as browser, running_console(endpoint) as (url, pid):
        page = browser.new_page()
        fill(endpoint, arguments.tables, arguments.items)
        measure_pages(page, url)
        visit(page, url)
        measure_cpu("cluster page open", pid, 2 * arguments.seconds)
        page.evaluate(HIDE_TAB)
        measure_cpu("tab hidden", pid, 2 * arguments.seconds)
        page.close()
        measure_cpu("nobody looks", pid, 3 * arguments.seconds)
        measure_cost(browser, url, endpoint, arguments.turns, arguments.seconds)
        measure_updates(browser.new_page(), url, endpoint)


if __name__ == "__main__":
    main()
