"""The workflow's check of Grafana's overview can fail. The page imitates Grafana's elements."""

import json

import pytest

from bench.harness.browser import chromium
from tests.support.programs import needs
from tools.grafana_picture import OVERVIEW, check_panels

pytestmark = [
    pytest.mark.slow,
    needs("chromium"),
]


def overview(routers):
    values = {each["title"]: "us-east-1 1" for each in json.loads(OVERVIEW.read_text())["panels"]}
    return '<div class="uplot"><canvas></canvas></div>' + "".join(
        f'<section data-testid="data-testid Panel header {title}"><h2>{title}</h2>{value}</section>'
        for title, value in (values | {"Routers up": routers}).items()
    )


def test_a_tile_without_a_value_fails_the_check():
    with chromium() as browser:
        page = browser.new_page()
        page.set_content(overview("us-east-1 2"))
        check_panels(page)
        for text in ("us-east-1 unknown", "No data", ""):
            page.set_content(overview(text))
            with pytest.raises(AssertionError, match="Routers up"):
                check_panels(page)
