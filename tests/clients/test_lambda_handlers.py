"""Handlers with real tools: the runtime client awslambdaric, Powertools' batch processor, esbuild and TypeScript."""

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, Client, NotHereError, prepare
from tests.support.handlers import (
    check_python,
    create,
    handler_in,
    has_printed,
    put,
    sam_function,
    sam_template,
    seen,
    serverless_service,
    stack_run,
    trigger_run,
    write_files,
)
from trizone.dynamo.triggers.batches import NotCalled
from trizone.testing.handlers.layers import Layer
from trizone.triggers import TriggerError

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]

LIBRARIES = Client("lambda-handlers", "", python=("awslambdaric", "aws-lambda-powertools", "boto3"))
POWERTOOLS = """from aws_lambda_powertools import Logger
from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response

processor, logger = BatchProcessor(event_type=EventType.DynamoDBStreams), Logger()

def one(record):
    print("saw", record.dynamodb.new_image["id"])
    assert record.dynamodb.new_image["id"] != "bad"

@logger.inject_lambda_context
def handler(event, context):
    logger.info("called")
    return process_partial_response(event, one, processor, context)
"""


@pytest.fixture(scope="module")
def python():
    try:
        prepare(LIBRARIES, HOME / LIBRARIES.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    return str(HOME / LIBRARIES.name / "bin" / "python")


async def test_python_with_awslambdaric(python, tmp_path):
    assert await check_python(tmp_path, python)


@pytest.mark.parametrize("runtime_client", ["awslambdaric", "our own"])
def test_the_batch_processor_of_powertools(python, runtime_client, trizone_cluster, trizone_client, tmp_path):
    (tmp_path / "app.py").write_text(POWERTOOLS)
    if runtime_client == "our own":
        (tmp_path / "awslambdaric.py").write_text("raise ImportError")
    create(trizone_client)
    put(trizone_client, "good", "bad")
    options = ["--folder", str(tmp_path), "--interpreter", python, "--starting-position", "TRIM_HORIZON"]
    with trigger_run(trizone_cluster.endpoint, *options, "--report-item-failures", "--retries", "1", "--bisect") as run:
        run.line_with('"function_name":"app-handler"')
        run.line_with("Dropped 1 record")
        run.line_with("| saw good")  # its shard has another process, and `wait` ends a second after a drop
        with pytest.raises(TriggerError, match="dropped 1 record"):
            trizone_cluster.triggers.wait(30)
        assert seen(run).count("good") == 1
        assert seen(run).count("bad") > 1


# --- bundles made with the project's own esbuild ---

ESBUILD = Client("esbuild", "", node=("esbuild",))
ALIASES = {"compilerOptions": {"baseUrl": ".", "paths": {"@lib/*": ["../shared/*"]}}}


@pytest.fixture
def project(tmp_path):
    """A workspace's service. esbuild is installed at the top."""
    try:
        prepare(ESBUILD, HOME / ESBUILD.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    write_files(tmp_path, {"shared/rate.ts": "export const rate: number = 1", "service/tsconfig.json": ALIASES})
    (tmp_path / "node_modules").mkdir()
    (tmp_path / "node_modules/esbuild").symlink_to(HOME / ESBUILD.name / "node_modules/esbuild")
    return tmp_path / "service"


async def test_edits_take_effect_and_errors_name_the_source(project):
    source = """import { rate } from '@lib/rate';
enum Kind { Plain = 10 }
export const handler = async (event: any) => {
  if (event.Records[0].code) throw new Error('asked');
  return rate + Kind.Plain;
};"""
    async with handler_in(project, {"app.ts": source}) as run:
        before = set(project.parent.rglob("*"))
        assert [await run.result(), await run.result(), run.reloads] == [11, 11, 0]
        await run.call("fail")
        assert "app.ts:4" in run.errors[-1].details[0]
        write_files(project, {"../shared/rate.ts": "export const rate: number = 22"})
        assert [await run.result(), await run.result(), run.reloads] == [32, 32, 1]
        write_files(project, {"app.ts": "\nexport const handler = (;"})
        assert isinstance(await run.call(), NotCalled)
        assert "app.ts:2:" in run.errors[-1].details[0]
        write_files(project, {"app.ts": "import '@aws-sdk/client-absent'"})
        assert (await run.call()).error.startswith("Runtime.ImportModuleError")
        assert "must be installed" in run.errors[-1].details[-1]
        assert set(project.parent.rglob("*")) == before


@pytest.mark.parametrize("first", ["2", "await Promise.resolve(2)"])
async def test_a_bundle_uses_layers(project, first):
    layer = {"nodejs/kit.js": "exports.a = 3", "nodejs/node_modules/tools/index.js": "exports.b = 4"}
    write_files(project / "../layer", layer)
    source = f"""import {{ a }} from '/opt/nodejs/kit.js'; import {{ b }} from 'tools'; const n: number = {first};
export const handler = (event: any, context: any, callback: any) => callback(null, [n, a, b, __dirname]);"""
    async with handler_in(project, {"app.ts": source}, layers=(Layer(project.parent / "layer"),)) as run:
        assert await run.result() == [2, 3, 4, str(project)]


def test_sam_goes_from_its_build_to_the_edited_source(project, trizone_cluster):
    settings = {"EntryPoints": ["src/app.ts"], "Loader": [".sql=text"], "Define": {"STAGE": '"test"'}, "Minify": True}
    files = {
        "template.json": sam_template(
            Watch=sam_function(metadata={"BuildMethod": "esbuild", "BuildProperties": settings})
        ),
        "src/app.ts": "",
        "src/query.sql": "select",
        ".aws-sam/build/Watch/app.js": "exports.handler = async () => console.log('built')",
    }
    with stack_run(trizone_cluster, project, files) as run:
        has_printed(run, "| built")
        edited = "import text from './query.sql'; export const handler = async () => console.log(text, STAGE as string)"
        write_files(project, {"src/app.ts": edited})
        put(trizone_cluster.client(), "second")
        has_printed(run, "| select test")


@pytest.mark.parametrize(
    ("file", "sections"),
    [
        ("app.ts", {"frameworkVersion": "4"}),
        ("app.ts", {"plugins": ["serverless-esbuild"], "custom": {"esbuild": {"format": "esm", "concurrency": 2}}}),
        ("app.js", {"plugins": ["serverless-bundle"], "custom": {"bundle": {"aliases": [{"Kit": "src/kit"}]}}}),
        ("app.js", {"plugins": ["serverless-webpack"]}),
    ],
)
def test_the_sources_of_serverless(project, trizone_cluster, file, sections):
    files = {
        "serverless.json": serverless_service({"handler": "src/app.handler"}, **sections),
        f"src/{file}": "import { rate } from '@lib/rate'; export const handler = async () => console.log('rate', rate)",
    }
    with stack_run(trizone_cluster, project, files) as run:
        has_printed(run, "| rate 1")


# --- sources compiled with the project's own TypeScript ---

TYPESCRIPT = Client("typescript", "", node=("typescript@6",))  # version 7 has no compiler in JavaScript


async def test_typescript_compiles_a_project_without_esbuild(tmp_path, monkeypatch):
    try:
        prepare(TYPESCRIPT, HOME / TYPESCRIPT.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    monkeypatch.setattr("trizone.testing.handlers.sources.find_esbuild", lambda _: None)
    decorators = {"experimentalDecorators": True, "emitDecoratorMetadata": True, "module": "NodeNext"}
    files = {
        "package.json": {"type": "module"},
        "shared/rate.ts": "export const rate: number = 1",
        "service/tsconfig.json": {"compilerOptions": ALIASES["compilerOptions"] | decorators},
        "service/kind.ts": """export let kind = '';
(Reflect as any).metadata = (_: string, type: any) => () => { kind = type.name };
export class Order { @((() => {}) as any) total!: number }""",
    }
    write_files(tmp_path, files)
    (tmp_path / "node_modules").symlink_to(HOME / TYPESCRIPT.name / "node_modules")
    source = """import path from 'path';
import { rate } from '@lib/rate';
import { kind } from './kind.js';
export const handler = async (event: any) => {
  if (event.Records[0].code) throw new Error('asked');
  return path.join(kind, `${rate}`);
};"""
    async with handler_in(tmp_path / "service", {"app.ts": source}) as run:
        assert await run.result() == "Number/1"
        await run.call("fail")
        assert "app.ts:5" in run.errors[-1].details[0]
        write_files(tmp_path, {"shared/rate.ts": "export const rate: number = 22"})
        assert await run.result() == "Number/22"
        write_files(tmp_path, {"service/app.ts": "\nexport const handler = (;"})
        assert isinstance(await run.call(), NotCalled)
        assert "app.ts:2:" in run.errors[-1].details[0]
