"""A browser whose pages must run no text of users, raise no error and load nothing from elsewhere."""

import contextlib

import pytest
from playwright.sync_api import expect

from bench.harness.browser import chromium
from tests.support.programs import require
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint


@pytest.fixture(scope="module")  # Playwright's event loop must end before any asynchronous test
def browser():
    require("chromium")
    expect.set_options(timeout=30_000)
    with chromium() as started:
        yield started


@pytest.fixture(scope="module")
def context(browser):
    created = browser.new_context(permissions=["clipboard-read", "clipboard-write"], reduced_motion="reduce")
    created.set_default_navigation_timeout(90_000)  # the first page competes with the rest of Chromium's start
    return created


@pytest.fixture
def page(context):
    problems = []
    with context.new_page() as opened:
        opened.add_init_script("Object.defineProperty(window, 'ran', {set: () => console.error('text ran as code')})")
        opened.on("pageerror", lambda error: problems.append(error))
        opened.on("console", lambda message: message.type == "error" and problems.append(message.text))
        opened.on("request", lambda sent: sent.url.startswith("http://127.0.0.1:") or problems.append(sent.url))
        yield opened
    context.clear_cookies()
    assert not problems


@pytest.fixture(scope="module")
def api(endpoint):
    with contextlib.closing(RouterClient(parse_endpoint(endpoint), {})) as client:
        yield client
