#!/usr/bin/env python3
"""Lets Grafana draw the overview in Chrome, and saves a picture: grafana_picture.py DASHBOARD_URL FILE.

It fails if a panel shows an error, or a stat panel stays without data.
"""

import json
import re
import shutil
import sys
from pathlib import Path

from playwright.sync_api import Page, expect, sync_playwright

OVERVIEW = Path(__file__).resolve().parents[1] / "deploy/grafana/dashboards/trizone-overview.json"
TIMEOUT_MS = 60_000
HEIGHT = 4_000
"""Grafana draws only the panels that are in view."""


def check_panels(page: Page) -> None:
    """Raises AssertionError. Grafana's test ids do begin with the attribute's name."""
    expect(page.locator(".uplot canvas").first).to_be_visible()
    expect(page.get_by_label("Panel loading bar")).to_have_count(0)
    for panel in json.loads(OVERVIEW.read_text(encoding="utf-8"))["panels"]:
        if panel["type"] == "stat":
            drawn = page.get_by_test_id(f"data-testid Panel header {panel['title']}").first
            expect(drawn).to_be_visible()
            expect(drawn).not_to_have_text(panel["title"])  # the title is drawn before the values
            no_value = re.escape(panel["fieldConfig"]["defaults"]["noValue"])
            expect(drawn).not_to_contain_text(re.compile(f"No data|{no_value}"))
    expect(page.get_by_test_id("data-testid Panel status error")).to_have_count(0)


def main(url: str, file: str) -> None:
    """Save the picture even if the check fails."""
    expect.set_options(timeout=TIMEOUT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("google-chrome") or shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1_600, "height": HEIGHT}, locale="en-US")
        page.goto(url)
        try:
            check_panels(page)
        finally:
            page.screenshot(path=file)


if __name__ == "__main__":
    main(*sys.argv[1:])
