"""The shell's warnings of likely mistakes, in scripts and at the prompt."""

import math
import subprocess

import pytest

from tests.support.doc_commands import blocks, page
from tests.support.launching import called, trizone_command
from tests.support.terminal import EDITING_BEGINS, in_terminal
from trizone.cli.shell import schema
from trizone.cli.shell.schema import SAMPLE_ITEMS
from trizone.toolkit.client.dynamo_client import DynamoClient

GUARDED_DELETE = """\\create {table} id
INSERT INTO {table} VALUE {{'id': 'a', 'stage': 'SHIPPED'}};
DELETE FROM {table} WHERE id = 'a' AND stage <> "SHIPPED";
SELECT * FROM {table} WHERE id = "a";
"""


def run(cluster, text, *options):
    return called("sql", "--endpoint", cluster.endpoint, "-e", text, *options)


def count(cluster, table):
    return cluster.client().scan(TableName=table, ConsistentRead=True)["Count"]


def test_the_option_lets_a_piped_script_go_on(cluster):
    command = trizone_command("sql", "--endpoint", cluster.endpoint, "--ignore-warnings")
    script = GUARDED_DELETE.format(table="warned")
    ended = subprocess.run(command, input=script, capture_output=True, text=True, timeout=60, check=False)
    assert (ended.returncode, ended.stdout) == (0, "")
    first, second = ended.stderr.splitlines()
    assert first.startswith('Line 3: Warning: In double quotes, "SHIPPED"')
    assert second.startswith('Line 4: Warning: In double quotes, "a"')
    assert count(cluster, "warned") == 0


def test_a_script_stops_before_a_doubtful_write(cluster):
    ended = run(cluster, GUARDED_DELETE.format(table="kept"))
    assert ended.returncode == 1
    assert "Line 3: The statement was not run" in ended.stderr
    assert count(cluster, "kept") == 1
    for options, code in [([], 0), (["--fail-on-warning"], 1)]:
        read = run(cluster, "SELECT * FROM kept WHERE ID = 'a'", *options)
        assert (read.returncode, "Did you mean id?" in read.stderr) == (code, True)
    guarded = run(cluster, "DELETE FROM kept WHERE id = 'a' AND Stage <> 'SHIPPED'")
    assert ("Did you mean stage?" in guarded.stderr, count(cluster, "kept")) == (True, 1)
    failed = run(cluster, "UPDATE kept SET name = \"Ada\" WHERE id = 'a'")
    assert (failed.returncode, "write 'Ada'" in failed.stderr) == (1, True)


@pytest.fixture(scope="module")
def quotas(cluster):
    """A table in which each item has an attribute of its own, so that no sample has them all."""
    run(cluster, "\\create quotas id")
    with cluster.resource().Table("quotas").batch_writer() as batch:
        for number in range(SAMPLE_ITEMS * 2):
            batch.put_item({"id": str(number), "used": 1, "limit": 2, f"own {number}": 2, "ID": "another attribute"})
    return cluster.client().scan(TableName="quotas")["Items"][-1]["id"]["S"]


@pytest.mark.parametrize(
    "text",
    [
        'SELECT * FROM quotas WHERE used < "limit"',
        "SELECT * FROM quotas WHERE ID = 'a'",
        "UPDATE quotas SET used = 1 WHERE id = '{last}' AND used < \"own {last}\"",
    ],
)
def test_real_attributes_are_compared_without_a_warning(cluster, quotas, text):
    ended = run(cluster, text.format(last=quotas), "--fail-on-warning")
    assert (ended.returncode, ended.stderr) == (0, "")


def test_a_script_does_not_scan_again_for_each_statement_with_the_same_name(cluster, quotas, monkeypatch):
    operations, send = [], DynamoClient.send

    def recorded(client, operation, *arguments):
        operations.append(operation)
        return send(client, operation, *arguments)

    monkeypatch.setattr(DynamoClient, "send", recorded)
    monkeypatch.setattr(schema, "ANSWERS_KEPT_S", math.inf)
    ended = run(cluster, f"SELECT * FROM quotas WHERE id = '{quotas}' AND used < \"rare\";" * 5)
    assert (ended.stderr.count("Warning"), operations.count("Scan")) == (5, 1)


def test_the_prompt_asks_before_a_write_as_the_manual_shows(cluster, sql):
    sql("\\create parcels id\nINSERT INTO parcels VALUE {'id': 'a', 'stage': 'SHIPPED'}")
    typed, *shown = blocks(page("docs/using/sql.md", "Warnings"), "text")[0].splitlines()
    delete = typed.removeprefix("trizone> ")
    with in_terminal(trizone_command("sql", cluster.endpoint, "--no-history")) as terminal:
        for reply, outcome, left in (("no\r", shown[-1], 1), ("\x03", "Stopped", 1), ("yes\r", "Done in", 0)):
            terminal.expect(EDITING_BEGINS)
            terminal.type(f"{delete}\r")
            assert shown[0] in terminal.expect("Type yes to go ahead: ")
            terminal.type(reply)
            assert "may have been applied" not in terminal.expect(outcome)
            assert count(cluster, "parcels") == left
        terminal.expect(EDITING_BEGINS)
        terminal.type('SELECT * FROM parcels WHERE id = "a";\r')
        assert "write 'a'" in terminal.expect("0 items in")
