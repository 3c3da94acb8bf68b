"""The dashboards in deploy/ are those that their code makes."""

import re

from tools.dashboards.__main__ import BOARDS, FOLDER
from tools.dashboards.grafana import render


def test_dashboards_are_current() -> None:
    made = {f"{board.uid}.json": render(board) for board in BOARDS}
    found = {path.name: path.read_text() for path in FOLDER.glob("*.json")}
    assert found == made, "run `python -m tools.dashboards`"


def test_links_lead_to_dashboards_and_their_variables() -> None:
    boards = {f"/d/{board.uid}": board for board in BOARDS}
    links = {panel.link for board in BOARDS for _, panels in board.rows for panel in panels if panel.link}
    assert links
    for link in links:
        assert set(re.findall(r"var-(\w+)", link)) <= set(boards[link.partition("?")[0]].variables), link


def test_queries_use_only_their_dashboards_variables() -> None:
    for board in BOARDS:
        assert set(re.findall(r"\$([a-z]+)", render(board))) == set(board.variables), board.uid


def test_every_query_uses_the_chosen_data_source() -> None:
    for board in BOARDS:
        assert set(re.findall(r'"uid": "(.*)"', render(board))) == {board.uid, "${datasource}"}
