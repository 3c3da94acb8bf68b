"""The manual's advice for each SDK is complete, fits the cluster's limits, and is followed by its own programs.

tests/clients runs those programs, and needs Java and Go for that. These tests need neither.
"""

import re

import pytest

from tests.support.doc_commands import blocks, page
from trizone.cluster.requests.executor import REQUEST_TIMEOUT_MAX_S
from trizone.storagenode.state.writes.operation_ids import GENERATION_MS

CLIENTS_PAGE, RECIPES_PAGE = "docs/using/clients.md", "docs/using/recipes-java-go.md"
SDKS = ["Python (boto3)", "JavaScript v3", "Java v2", "Java v1", "Go v2", "Rust", "Ruby", "PHP"]


def advice():
    """Return the cells of the page's first table, without links, by their SDK and the first word of their column."""
    table = re.search(r"(^\|.*\n)+", page(CLIENTS_PAGE), re.MULTILINE)[0]
    lines = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", table).splitlines()
    head, _, *rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in lines)
    return {row[0]: dict(zip([title.split()[0] for title in head], row, strict=True)) for row in rows}


def programs():
    """Return the page's programs by their SDK."""
    text = page(CLIENTS_PAGE)
    return dict(zip(["Java v2", "Java v1", "Go v2"], blocks(text, "java") + blocks(text, "go"), strict=True))


def test_each_sdk_has_advice_in_each_column():
    assert [sdk for sdk, cells in advice().items() if all(cells.values())] == SDKS


@pytest.mark.parametrize(
    ("sdk", "means"),
    [("Java v1", "trust store"), ("Java v2", "trust store"), ("Rust", "SSL_CERT_FILE"), ("Go v2", "AWS_CA_BUNDLE")],
)
def test_each_sdk_gets_the_authority_in_a_way_that_it_reads(sdk, means):
    assert means in advice()[sdk]["trust"]


@pytest.mark.parametrize("sdk", SDKS)
def test_the_timeout_outlasts_a_request_and_leaves_time_for_a_retry(sdk):
    number = int(re.search(r"\d[\d_]*", advice()[sdk]["timeout"])[0])
    seconds = number / 1000 if number >= 1000 else number
    assert REQUEST_TIMEOUT_MAX_S < seconds < GENERATION_MS / 1000 - REQUEST_TIMEOUT_MAX_S


@pytest.mark.parametrize("sdk", ["Java v2", "Java v1", "Go v2"])
def test_each_program_sets_the_timeout_and_lifts_the_quota(sdk):
    settings = re.findall(r"`(.+?)`", advice()[sdk]["timeout"] + advice()[sdk]["retry"])
    assert settings
    assert [text for text in settings if text.replace(" ", "") not in programs()[sdk].replace(" ", "")] == []


def test_the_manual_shows_the_endpoints_and_test_commands_for_java_and_go():
    assert "endpointOverride(" in programs()["Java v2"]
    assert "new EndpointConfiguration(" in programs()["Java v1"]
    commands = "".join(blocks(page(RECIPES_PAGE), "sh")).splitlines()
    assert {"trizone run -- mvn test", "trizone run -- go test ./..."} <= set(commands)


@pytest.mark.parametrize(
    ("path", "section"),
    [
        ("docs/running/guarantees.md", "timeouts"),
        ("docs/running/guarantees.md", "the-retry-quota"),
        ("docs/running/guarantees.md", "retries-that-apply-twice"),
        ("docs/using/strong-tables.md", "retries-that-apply-twice"),
        ("docs/using/troubleshooting.md", "trusting-the-clusters-authority"),
    ],
)
def test_a_statement_that_depends_on_the_sdk_links_to_its_limits(path, section):
    assert f"clients.md#{section})" in page(path)
