"""Handlers find the modules and files that Lambda gives them."""

import asyncio
import glob
import os
import zipfile
from importlib.machinery import EXTENSION_SUFFIXES

import pytest

from tests.support.handlers import (
    EVALUATES,
    handler_in,
    has_printed,
    running,
    sam_function,
    sam_template,
    stack_run,
    write_files,
)
from tests.support.programs import needs
from trizone.errors import SetupError
from trizone.testing.handlers import layers
from trizone.testing.handlers.definition import Handler, find_handler
from trizone.testing.handlers.failure import posted_error
from trizone.testing.handlers.layers import Layer, open_layer

pytestmark = pytest.mark.extended


def layers_of(folder, *contents):
    for number, files in enumerate(contents):
        write_files(folder / f"layer{number}", files)
    for tool in folder.glob("layer*/bin/*"):
        tool.chmod(0o700)
    return tuple(Layer(folder / f"layer{number}") for number in range(len(contents)))


TOOLS = {"bin/stamp": "#!/bin/sh\nprintf stamped", "settings/rate.txt": "7"}


async def test_python_layers_are_merged_in_order(tmp_path):
    first = {"python/kit/__init__.py": "", "python/kit/a.py": "N = 1", "python/kit/b.py": "N = 1", "python/own.py": ""}
    second = {"python/kit/b.py": "N = 2", "python/lib/python3.12/site-packages/deep.py": "N = 3", "top.py": "N = 4"}
    found = layers_of(tmp_path, first, second, TOOLS)
    files = {**EVALUATES, "own.py": "N = 5"}
    async with handler_in(tmp_path / "code", files, layers=found, lambda_runtime="python3.12") as run:
        modules = "[__import__(name, fromlist='N').N for name in ('kit.a', 'kit.b', 'deep', 'top', 'own')]"
        assert await run.result(f"sys.path.append('/opt') or {modules}") == [1, 2, 3, 4, 5]
        rate = "[open('/opt/settings/rate.txt').read(), os.listdir('/opt/settings'), os.path.exists('/opt/absent')]"
        assert await run.result(rate) == ["7", ["rate.txt"], False]
        tools = "[subprocess.check_output([each], text=True) for each in ('stamp', '/opt/bin/stamp')]"
        assert await run.result(tools) == ["stamped"] * 2
        write_files(tmp_path, {"layer1/python/kit/a.py": "N = 6"})
        assert await run.result("__import__('kit.a').a.N") == 6
        merged = await run.result("sys.path[2]")
    assert not await asyncio.to_thread(os.path.exists, merged)


@pytest.mark.parametrize(("suffix", "first"), [(EXTENSION_SUFFIXES[0], "layer"), (".cpython-27-vax.so", "installed")])
async def test_a_layer_for_another_python_hides_no_installed_package(tmp_path, suffix, first):
    layer = {"python/kit/__init__.py": "N = 'layer'", f"python/kit/_fast{suffix}": "", "python/own.py": "N = 1"}
    write_files(tmp_path, {"site/kit.py": "N = 'installed'"})
    options = {"layers": layers_of(tmp_path, layer), "variables": {"PYTHONPATH": str(tmp_path / "site")}}
    async with handler_in(tmp_path / "code", EVALUATES, **options) as run:
        assert await run.result("[__import__('kit').N, __import__('own').N]") == [first, 1]
        assert await run.result("(locale := __import__('locale')).setlocale(locale.LC_ALL, '')")


@pytest.mark.parametrize("file", ["app.py", pytest.param("app.js", marks=needs("node"))])
async def test_a_layer_hides_nothing_that_only_the_machine_has(tmp_path, file):
    if (path := next(iter(await asyncio.to_thread(glob.glob, "/opt/*/*")), None)) is None:
        pytest.skip("This machine has nothing in /opt.")
    sources = {
        "app.py": f"import os\ndef handler(*_): return [os.path.exists({path!r}), os.environ['NODE_PATH']]",
        "app.js": f"exports.handler = async () => [require('fs').existsSync({path!r}), process.env.NODE_PATH]",
    }
    options = {"layers": layers_of(tmp_path, {f"{path.split('/')[2]}/other": ""}), "variables": {"NODE_PATH": path}}
    async with handler_in(tmp_path / "code", {file: sources[file]}, **options) as run:
        assert await run.result() == [True, path]


@needs("node")
@pytest.mark.parametrize("kind", ["cjs", "mjs"])
async def test_node_layers(tmp_path, kind):
    packages = {"nodejs/node_modules/a/index.js": "exports.n = 1", "nodejs/node_modules/b/index.js": "exports.n = 0"}
    more = {"nodejs/node22/node_modules/b/index.js": "exports.n = 2", "nodejs/kit.js": "exports.n = require('a').n + 2"}
    found = layers_of(tmp_path, packages, more, TOOLS)
    write_files(tmp_path, {"node_modules/a/index.js": "exports.n = 'not on Lambda'"})
    modules = {"a": "a", "b": "b", "kit": "/opt/nodejs/kit.js", "fs": "fs", "child": "child_process"}
    line, export = (
        ("const {} = require('{}');", "exports.") if kind == "cjs" else ("import {} from '{}';", "export let ")
    )
    texts = "[fs.readFileSync('/opt/settings/rate.txt'), child.execFileSync('/opt/bin/stamp')].map(String)"
    result = f"[a.n, b.n, kit.n, ...{texts}]"
    files = {
        f"app.{kind}": "".join(line.format(*each) for each in modules.items())
        + f"{export}handler = async () => {result}"
    }
    async with handler_in(tmp_path / "code", files, layers=found, lambda_runtime="nodejs22.x") as run:
        assert await run.result() == [1, 2, 3, "7", "stamped"]


@needs("node")
@pytest.mark.parametrize("name", ["wrapper.handler", "/opt/nodejs/node_modules/wrapper/index.handler"])
async def test_the_handler_itself_may_be_in_a_layer(tmp_path, name):
    found = layers_of(tmp_path, {"nodejs/node_modules/wrapper/index.js": "exports.handler = async () => 1"})
    async with running(find_handler(name, tmp_path, "node", layers=found)) as run:
        assert await run.result() == 1


@needs("node")
@pytest.mark.parametrize(
    "source", ["exports.handler = async () => require('./n')", "export let handler = async () => 1"]
)
async def test_a_package_file_above_the_code_does_not_make_commonjs_a_module(tmp_path, source):
    write_files(tmp_path, {"package.json": {"type": "module"}})
    async with handler_in(tmp_path / "cdk.out/asset.1", {"app.js": source, "n.js": "module.exports = 1"}) as run:
        assert await run.result() == 1


def test_a_zipped_layer_stays_in_its_folder_and_within_lambdas_limit(tmp_path, monkeypatch):
    with zipfile.ZipFile(path := tmp_path / "layer.zip", "w") as archive:
        archive.writestr("python/kit.py", "N = 1")
        archive.writestr("../outside", "")
    folder = open_layer(path, "", tmp_path / "unpacked").folder
    assert sorted(each.name for each in folder.rglob("*")) == ["kit.py", "outside", "python"]
    monkeypatch.setattr(layers, "UNZIPPED_BYTES_MAX", 4)
    with pytest.raises(SetupError, match="holds more than"):
        open_layer(path, "", tmp_path / "large")
    path.write_bytes(path.read_bytes()[:40])
    with pytest.raises(SetupError, match="cannot be read as a folder or a zip file"):
        open_layer(path, "", tmp_path / "cut")


@needs("node")
@pytest.mark.slow
def test_a_projects_layers_and_packages_are_found(trizone_cluster, tmp_path):
    arn = "arn:aws:lambda:us-east-1:111111111111:layer:tools:3"
    inline = "exports.handler = async () => console.log('inline', require('installed'))"
    template = sam_template(
        Rates={"Type": "AWS::Serverless::LayerVersion", "Properties": {"ContentUri": "rates"}},
        Layered=sam_function("python3.12", CodeUri="src", Layers=[{"Ref": "Rates"}, arn]),
        Inline=sam_function(Handler="index.handler", InlineCode=inline, Environment={"Variables": {"AWS_REGION": "x"}}),
    )
    files = {
        "template.json": template,
        "rates/python/rates.py": "N = 1",
        "downloaded/python/tools.py": "N = 2",
        ".aws-sam/build/Layered/required.py": "N = 3",
        "src/app.py": "import rates, required, tools\nhandler = lambda *_: print('sum', rates.N+tools.N+required.N)",
        "node_modules/installed/index.js": "module.exports = 4",
    }
    with stack_run(trizone_cluster, tmp_path, files, "--layer", str(tmp_path / "downloaded")) as run:
        has_printed(run, "| sum 6", "| inline 4", f"{arn} is only an ARN", "sets the reserved AWS_REGION")


@pytest.mark.parametrize(
    ("runtime", "top", "message"),
    [("python", "python", "No module named 'shared'"), ("node", "nodejs", "Cannot find module 'shared'")],
)
def test_a_failed_import_names_the_layers_without_a_folder_for_the_runtime(tmp_path, runtime, top, message):
    write_files(tmp_path, {"flat/shared": "", f"right/{top}/other": ""})
    layers = (Layer(tmp_path / "flat"), Layer(tmp_path / "right"), Layer(tmp_path / "flat", top))
    handler = Handler("app.handler", tmp_path, runtime, runtime, layers=layers)
    (hint,) = posted_error(message.encode(), handler, was_called=False).details
    assert f"{tmp_path}/flat has no folder {top}" in hint
    assert not posted_error(b"Cannot find module './own'", handler, was_called=False).details
