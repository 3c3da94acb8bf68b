"""Which code of a TypeScript handler runs. tests/clients/test_lambda_handlers.py has the cases with esbuild."""

import os

import pytest

from tests.support.handlers import (
    handler_in,
    has_printed,
    put,
    sam_function,
    sam_template,
    stack_run,
    write_files,
)
from tests.support.programs import needs
from trizone.errors import SetupError
from trizone.testing.handlers.definition import Handler
from trizone.testing.handlers.failure import posted_error
from trizone.testing.handlers.sources import Build, Code, choose_code, entry_point, find_esbuild


@pytest.fixture
def without_global_esbuild(monkeypatch):
    monkeypatch.setenv("PATH", "")


@pytest.mark.usefixtures("without_global_esbuild")
@pytest.mark.parametrize("output", [".aws-sam/build/Watch", "."])
def test_a_build_runs_until_its_source_is_newer(tmp_path, output):
    built = tmp_path / output
    build = Build(((built, "app.handler"),) if output != "." else (), options={})
    write_files(tmp_path, {"app.ts": "", "lib/part.ts": ""})
    with pytest.raises(SetupError, match="npm install --save-dev esbuild"):
        choose_code("app.handler", tmp_path, "node", build)
    write_files(built, {"app.js": "", "app.d.ts": ""})
    assert choose_code("app.handler", tmp_path, "node", build) == Code(built, "app.handler")
    os.utime(tmp_path / "lib/part.ts", (0, (built / "app.js").stat().st_mtime + 1))
    stale = choose_code("app.handler", tmp_path, "node", build)
    assert (stale.folder, "part.ts is newer; build again, or install esbuild" in stale.warning) == (built, True)
    write_files(tmp_path, {"node_modules/esbuild/package.json": ""})
    assert choose_code("app.handler", tmp_path, "node", build).entry == tmp_path / "app.ts"


def test_compiled_output_is_not_replaced_by_a_bundler_that_the_project_does_not_name(tmp_path):
    names = ["app.ts", "app.js", "part.ts", "part.js", ".built/app.js", "node_modules/esbuild/package.json"]
    write_files(tmp_path, dict.fromkeys(names, ""))
    for time, name in enumerate(names):
        os.utime(tmp_path / name, (time, time))
    build = Build(((tmp_path / ".built", "app.handler"),))
    assert choose_code("app.handler", tmp_path, "node", build) == Code(tmp_path, "app.handler")
    (tmp_path / "part.ts").touch()
    stale = choose_code("app.handler", tmp_path, "node", build)
    assert (stale.folder, stale.entry, "part.ts is newer" in stale.warning) == (tmp_path, None, True)


@pytest.mark.parametrize(("runtime", "file"), [("python", "app.py"), ("node", "app.js")])
def test_source_that_needs_no_build_runs_as_it_is(tmp_path, runtime, file):
    write_files(tmp_path, {file: "", f".built/{file}": ""})
    build = Build(((tmp_path / ".built", "app.handler"),))
    assert choose_code("app.handler", tmp_path, runtime, build) == Code(tmp_path, "app.handler")


@pytest.mark.parametrize(
    ("name", "declared", "entry"),
    [
        ("app.handler", ("src/other.ts", "./src/app.ts"), "src/app.ts"),
        ("b/app.handler", ("src/a/app.ts", "src/b/app.ts"), "src/b/app.ts"),
        ("app.handler", ("src/app",), "src/app.mts"),
        ("dist/app.handler", (), "src/app.ts"),
        ("orders.on.change", (), "orders/index.ts"),
    ],
)
def test_the_entry_point_is_that_of_the_handler(tmp_path, name, declared, entry):
    write_files(tmp_path, dict.fromkeys([entry, "src/other.ts", "src/a/app.ts"], ""))
    assert entry_point(name, tmp_path, Build((), declared, {})) == tmp_path / entry


@pytest.mark.parametrize("place", ["", ".pnpm/esbuild@0.25.0/node_modules/", "serverless-esbuild/node_modules/"])
def test_esbuild_is_found_in_a_workspace(tmp_path, place):
    write_files(tmp_path, {f"node_modules/{place}esbuild/package.json": "", "services/orders/app.ts": ""})
    assert find_esbuild(tmp_path / "services/orders") == tmp_path / f"node_modules/{place}esbuild"


@needs("node")
async def test_javascript_that_cannot_be_bundled_runs_as_it_is(tmp_path):
    files = {
        "app.js": "exports.handler = async () => 1",
        "node_modules/esbuild/package.json": {},
        "node_modules/esbuild/index.js": "exports.build = async () => { throw new Error('no loader') }",
    }
    async with handler_in(tmp_path, files, build=Build(options={"define": {"STAGE": "1"}})) as run:
        assert (await run.result(), "no loader" in run.lines[0]) == (1, True)


@needs("node")
@pytest.mark.slow
def test_the_output_of_sam_build_runs(trizone_cluster, tmp_path):
    metadata = {"BuildMethod": "esbuild", "BuildProperties": {"EntryPoints": ["lib/app.ts"]}}
    files = {
        "template.json": sam_template(Watch=sam_function(metadata=metadata)),
        "package.json": {"type": "module"},
        "lib/app.ts": "export const handler = async (): Promise<void> => console.log('source')",
        ".aws-sam/build/Watch/app.js": "exports.handler = async (event) => console.log('built', event.Records.length)",
    }
    with stack_run(trizone_cluster, tmp_path, files) as run:
        has_printed(run, "| built 1")


@needs("node")
@pytest.mark.slow
def test_a_queues_mapping_is_not_reported_as_a_missing_trigger(trizone_cluster, tmp_path):
    properties = {"FunctionName": {"Ref": "Watch"}, "EventSourceArn": {"Fn::GetAtt": ["Jobs", "Arn"]}}
    mapping = {"Type": "AWS::Lambda::EventSourceMapping", "Properties": properties}
    files = {
        "template.json": sam_template(Watch=sam_function(), Jobs={"Type": "AWS::SQS::Queue"}, OnJobs=mapping),
        "app.js": "exports.handler = async () => console.log('called')",
    }
    with stack_run(trizone_cluster, tmp_path, files) as run:
        has_printed(run, "| called")
        assert not [line for line in run.lines if "OnJobs" in line]


def test_a_missing_sdk_is_to_be_installed_beside_the_nearest_package_json(tmp_path):
    write_files(tmp_path, {"package.json": "", "app/package.json": "", "app/src/app.ts": ""})
    handler = Handler("app.handler", tmp_path / "app/src", "node", "node")
    error = posted_error(b"Cannot find module 'aws-sdk'", handler, was_called=False)
    assert error.details[-1].endswith(f"--prefix {tmp_path}/app aws-sdk")


@needs("node")
@pytest.mark.slow
def test_a_build_is_named_and_outdated_by_shared_code_outside_its_folder(trizone_cluster, tmp_path):
    function = sam_function("nodejs22.x", {"BuildMethod": "esbuild"}, CodeUri="src")
    files = {"template.json": sam_template(Watch=function), "src/app.ts": "", "shared/part.ts": ""}
    files[".aws-sam/build/Watch/app.js"] = "exports.handler = async () => console.log('built')"
    files["node_modules/esbuild/package.json"] = {"main": "main.js"}
    files["node_modules/esbuild/main.js"] = "console.log('esbuild is loaded'); process.exit(1)"
    with stack_run(trizone_cluster, tmp_path, files) as run:
        has_printed(run, "| built", f"runs the build {tmp_path}/.aws-sam/build/Watch/app.js")
        (tmp_path / "shared/part.ts").write_text("edited")
        put(trizone_cluster.client(), "second")
        has_printed(run, "esbuild is loaded")
