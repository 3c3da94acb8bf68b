#!/usr/bin/env python3
"""Takes the console's pictures from a cluster with sample data: python -m tools.console_pictures [FOLDER] [--all]"""

import argparse
import contextlib
import json
import random
import threading
import time
from dataclasses import replace
from pathlib import Path

from playwright.sync_api import Page

from bench.harness.browser import chromium, running_console, visit
from bench.harness.server import started_cluster
from trizone.console.model import forms
from trizone.console.model.values import parse_item
from trizone.data_tools.loading.schema import create_table, schema_of
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

IN_DOCS = {"cluster-dark-1280", "model-light-1280", "shapes-light-1280", "lab-light-1280"}


def create_tables(client: RouterClient) -> None:
    """Three tables, of which `orders` is throttled."""
    for name in ("carts", "orders", "products"):
        request = forms.new_table(name, "NEW_AND_OLD_IMAGES", "PK", "S", "SK", "S").request
        if name == "orders":
            units = {"ReadCapacityUnits": 40, "WriteCapacityUnits": 15}
            request |= {"BillingMode": "PROVISIONED", "ProvisionedThroughput": units}
        create_table(client, name, replace(schema_of(request), ttl_attribute="expires"))


def store_products(client: RouterClient) -> None:
    """Store a small single-table design."""
    for number, (name, price, review) in enumerate((("Kettle", 39, "Boils quickly"), ("Desk lamp", 24, "Bright")), 1):
        for sort_key, attributes in {
            f"PRODUCT#{number}": {"name": name, "price": price, "tags": ["home"]},
            "REVIEW#2026-10-02": {"stars": 6 - number, "text": review, "verified": True},
            "STOCK#NORTH": {"count": 70 * number, "shelf": f"B-{number}"},
        }.items():
            item = json.dumps({"PK": f"PRODUCT#{number}", "SK": sort_key, **attributes})
            client.call("PutItem", TableName="products", Item=parse_item(item, typed=False))


def send_traffic(client: RouterClient) -> None:
    """Read and write orders, with one hot customer, and look for products."""
    dice = random.Random(1)
    while True:
        item = parse_item(
            f'{{"PK": "CUSTOMER#{1000 + int(dice.paretovariate(0.5))}", "SK": "ORDER#{dice.randrange(7000, 7040)}", '
            f'"status": "{dice.choice(["paid", "shipped", "delivered"])}", "total": {dice.uniform(5, 400):.2f}, '
            f'"gift": {dice.choice(["true", "false"])}, "lines": [{{"sku": "A-{dice.randrange(99)}", "count": 2}}]}}',
            typed=False,
        )
        with contextlib.suppress(ApiError):
            client.call("GetItem", TableName="orders", Key={"PK": item["PK"], "SK": item["SK"]}, ConsistentRead=True)
            client.call("PutItem", TableName="orders", Item=item)
        where = dice.choice(["PK = 'PRODUCT#1' AND begins_with(SK, 'REVIEW#')", "price < 30"])
        with contextlib.suppress(ApiError):
            client.call("ExecuteStatement", Statement=f"SELECT * FROM products WHERE {where}")
        time.sleep(0.015 + abs(time.monotonic() % 120 - 60) / 900)


def take_pictures(page: Page, url: str, folder: Path, *, everything: bool) -> None:
    """Each page in both themes and three widths, or only the pictures of the docs."""

    def capture(name: str) -> None:
        for width in (400, 800, 1280):
            for theme in ("dark", "light"):
                if everything or f"{name}-{theme}-{width}" in IN_DOCS:
                    page.set_viewport_size({"width": width, "height": {"cluster": 1080, "shapes": 560}.get(name, 800)})
                    page.emulate_media(color_scheme=theme)
                    page.wait_for_timeout(400)
                    path = folder / f"console-{name}{f'-{theme}-{width}' if everything else ''}.png"
                    page.screenshot(path=path, full_page=name == "lab")

    visit(page, f"{url}/lab")
    for label, option in (("Partition key", "storeId"), ("Sort key", "orderKey")):
        page.locator(".q-select", has_text=label).click()
        page.get_by_role("option", name=option).click()
    page.get_by_role("heading", name="Design lab").click()
    page.wait_for_selector(".lab[aria-busy=false] .over:has-text('1,050')")
    capture("lab")
    for tab in ("overview", "stream", "backups", "capacity", "items"):
        visit(page, f"{url}/tables/orders/{tab}")
        if tab == "overview":
            page.get_by_role("button", name="Terraform").click()
        capture(tab)
    page.locator(".cell-button").first.click()
    page.wait_for_selector(".cm-content")
    capture("editor")
    visit(page, f"{url}/tables/products/model")
    page.wait_for_selector(".attributes")
    capture("model")
    visit(page, f"{url}/requests")
    page.get_by_text("of 500").wait_for(timeout=120_000)
    capture("requests")
    page.get_by_role("button", name="By shape").click()
    page.get_by_text("full scan").wait_for()
    capture("shapes")
    visit(page, f"{url}/tables")
    capture("tables")
    page.get_by_role("button", name="Create table").click()
    page.get_by_role("button", name="Add global index").click()
    capture("create")
    visit(page, f"{url}/backups")
    capture("all-backups")
    visit(page, f"{url}/faults")
    page.get_by_role("button", name="conflict", exact=True).click()
    page.get_by_label("Table", exact=True).fill("orders")
    page.get_by_role("button", name="Add conflict").click()
    page.get_by_text("injected: conflict").first.wait_for()
    capture("faults")
    page.get_by_role("button", name="Clear all").click()
    page.get_by_text("No fault is set.").wait_for()
    visit(page, url)
    page.get_by_role("button", name="Kill").first.click()
    page.get_by_role("status").get_by_text("degraded").wait_for()
    page.get_by_text("is down").wait_for()
    page.get_by_text("took over").first.wait_for()
    capture("cluster")


def main() -> None:
    """Start a cluster, fill its charts, and take the pictures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path, default=Path("docs/images"))
    parser.add_argument("--all", action="store_true", help="every page, theme and width, for a review")
    parser.add_argument("--seconds", type=float, default=300, help="of traffic before the first picture")
    arguments = parser.parse_args()
    options = ["--leaders", "spread", "--throttling", "dynamodb", "--set", "burst_seconds=1"]
    with started_cluster([*options, "--set", "capture_values=true"]) as (endpoint, _, _):
        client = RouterClient(parse_endpoint(endpoint), interactive=True)
        create_tables(client)
        store_products(client)
        threading.Thread(target=send_traffic, args=[client], daemon=True).start()
        time.sleep(arguments.seconds)
        with running_console(endpoint) as (url, _), chromium() as browser:
            take_pictures(browser.new_page(), url, arguments.folder, everything=arguments.all)


if __name__ == "__main__":
    main()
