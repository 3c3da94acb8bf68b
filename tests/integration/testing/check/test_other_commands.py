"""`trizone run --check` with shell commands, and its hook in Node.js programs that need no packages."""

import json
import subprocess

import pytest

from tests.support.checked.running import check
from tests.support.programs import needs
from trizone.testing.check.command.node_hook import NodeHook
from trizone.toolkit.local.aws_environment import dummy_environment

pytestmark = pytest.mark.slow


def check_command(folder, *command):
    return check(folder, "--", "env", *command, project=None, command=("trizone", "run", "--check"))


def test_an_interrupted_first_run_writes_a_report(tmp_path):
    checked = check_command(tmp_path, "sh", "-c", "kill -TERM $PPID; exec tail -f /dev/null")
    assert (checked.code, checked.report["findings"]) == (143, []), checked.output


def test_an_interrupted_command_may_clean_up(tmp_path):
    check_command(tmp_path, "sh", "-c", "trap ': > cleaned' TERM; tail -f /dev/null & kill -TERM $PPID; wait")
    assert (tmp_path / "cleaned").exists()


UNDISTURBED = {
    "a stand-in for the SDK": "new (require('@aws-sdk/client-dynamodb').DynamoDBClient)().send()",
    "a frozen Error": "require('@aws-sdk/client-dynamodb'); Object.freeze(Error); Promise.resolve(); 'fine'",
    "an unusual variable": "process.env['INPUT_TABLE-NAME']",
}


@needs("node")
@pytest.mark.parametrize("case", UNDISTURBED)
def test_the_hook_leaves_a_program_as_it_is(tmp_path, case):
    (scope := tmp_path / "node_modules/@aws-sdk").mkdir(parents=True)
    (scope / "client-dynamodb.js").write_text("exports.DynamoDBClient = class { send() { return 'fine' } }")
    checked = check_command(tmp_path, "INPUT_TABLE-NAME=fine", "node", "-p", UNDISTURBED[case])
    assert "fine" in checked.output.splitlines(), checked.output


WRAPPERS = {  # The frame stands at the "@". The values are its returners and forwarders.
    "const f = (input) => db.@send(new Query(input))": [1, 1],
    "const f = async input => (await db.@query(input)).Items": [0, 1],
    "const f = (input) => db.@query(input).then((page) => page.Items)": [0, 1],
    "const f = async (input) => items(await db.@query(input))": [0, 1],
    "function f(id) { return db.@get({ Key: { id } }).catch(log) }": [1, 0],
    "function f(more) { return db.@update({ UpdateExpression: 'ADD n :n', ...more }) }": [1, 0],
    "async function f(key, UpdateExpression) { @await db.update({ key, UpdateExpression }) }": [0, 1],
    "async function f(a) {\n const b = new Query(a)\n const c = await db.@send(b)\n log(/[(]/)\n return c\n}": [1, 1],
    "async function f(a) { const page = await db.@query(a); return page.Items }": [0, 1],
    "async function f(a) { const { Items } = await db.@query(a); return Items }": [0, 1],
    "class A { async f<T>(a: Omit<B, 'c'>): Promise<T> { try { return (await db.@query<T>(a)) as T } finally {} } }": [
        1,
        1,
    ],
    "const f = async (a: B): Promise<C<D, E>> => { const c: C = await db\n.@query({ t, ...a }); return c }": [1, 1],
    "const f = (all) => all.map((input) => db.@query(input))": [0, 0],
    "const f = (input) => db.@query(input": [0, 0],
}


@needs("node")
@pytest.mark.parametrize("source", WRAPPERS)
def test_wrappers_are_recognised_in_the_source(tmp_path, source):
    NodeHook(tmp_path, tmp_path, dummy_environment({}, "http://127.0.0.1:1", "us-east-1")).begin(
        None, is_rerun=False, hides_failures=False
    )
    (tmp_path / "app.ts").write_text(source.replace("@", ""))
    lines = source.partition("@")[0].split("\n")
    frames = json.dumps([{"file": "app.ts", "line": len(lines), "column": len(lines[-1]) + 1}])
    script = f'JSON.stringify(require("./wrappers.cjs").wrappersIn({frames}))'
    found = json.loads(subprocess.check_output(["node", "-p", script], cwd=tmp_path))
    assert [found["returners"], found["forwarders"]] == WRAPPERS[source]
