"""What handlers may rely on in Lambda's runtimes: search paths and log records. Source: AWS's runtime clients."""

import json
import re

import pytest

from tests.support.handlers import handler_in, write_files
from tests.support.programs import needs
from trizone.dynamo.triggers.batches import NotCalled
from trizone.testing.handlers.layers import Layer

pytestmark = pytest.mark.extended

OWN_RUNNER = {"awslambdaric.py": "raise ImportError"}
LOGS = """import logging
log = logging.getLogger("mill")
log.warning("starting")

def handler(event, context):
    exec(event["Records"][0]["code"])
    return context.aws_request_id
"""


@needs("node")
async def test_node_requires_from_the_codes_root_after_the_layers(tmp_path):
    write_files(tmp_path / "layer", {"nodejs/node_modules/both.js": "module.exports = 'layer'"})
    files = {
        "src/app.js": "exports.handler = async () => [require('lib/rate'), require('both')]",
        "lib/rate.js": "module.exports = 7",
        "both.js": "module.exports = 'root'",
    }
    async with handler_in(tmp_path / "code", files, "src/app.handler") as run:
        assert await run.result() == [7, "root"]
    async with handler_in(tmp_path / "code", files, "src/app.handler", layers=(Layer(tmp_path / "layer"),)) as run:
        assert await run.result() == [7, "layer"]


@needs("node")
async def test_a_functions_node_path_replaces_the_root(tmp_path):
    files = {"app.js": "const rate = require('rate'); exports.handler = async () => rate", "rate.js": "exports.a = 1"}
    async with handler_in(tmp_path, files, variables={"NODE_PATH": "/var/task/lib"}) as run:
        assert isinstance(await run.call(), NotCalled)
        write_files(tmp_path, {"lib/rate.js": "module.exports = 2"})
        assert await run.result() == 2


@needs("node")
@pytest.mark.parametrize("files", [["app"], ["app/index.js", "app.cjs"]])
async def test_node_first_takes_what_has_exactly_the_modules_name(tmp_path, files):
    async with handler_in(tmp_path, {name: f"exports.handler = async () => '{name}'" for name in files}) as run:
        assert await run.result() == files[0]


OLD_SESSION = """
from types import SimpleNamespace

class Session:
    def get_service_model(self, name):
        return SimpleNamespace(service_id={"dynamodb": "DynamoDB", "dynamodbstreams": "DynamoDB Streams"}[name])

    def create_client(self, service_name, region_name=None, endpoint_url=None):
        return endpoint_url
"""


async def test_a_botocore_that_ignores_the_endpoint_variables_is_given_them(tmp_path):
    source = """
from botocore.session import Session
create = Session().create_client
handler = lambda *_: [
    create("dynamodb", endpoint_url=None), create(service_name="dynamodbstreams"), create("dynamodb", None, "own")
]
"""
    files = {"app.py": source, "botocore/__init__.py": "__version__ = '1.30.1'", "botocore/session.py": OLD_SESSION}
    variables = {"AWS_ENDPOINT_URL": "http://127.0.0.1:1", "AWS_ENDPOINT_URL_DYNAMODB_STREAMS": "http://127.0.0.1:2"}
    async with handler_in(tmp_path, files, variables=variables) as run:
        assert await run.result() == ["http://127.0.0.1:1", "http://127.0.0.1:2", "own"]


@pytest.mark.parametrize("package", ["", "__version__ = '1.30.1'"])
async def test_a_stub_of_botocore_is_imported_as_on_lambda(tmp_path, package):
    source = "from importlib.util import find_spec\nhandler = lambda *_: find_spec('botocore.session')"
    async with handler_in(tmp_path, {"app.py": source, "botocore/__init__.py": package}) as run:
        assert await run.result() is None


async def test_python_follows_pth_files_and_paths_of_var_task(tmp_path):
    write_files(tmp_path / "layer", {"python/kit.pth": "deep", "python/deep/d.py": ""})
    source = "import sys\nsys.path.append('/var/task/two')\nimport a, b, c, d\nhandler = lambda *_: 1"
    files = {"app.py": source, "one/a.py": "", "two/b.py": "", "own.pth": "three", "three/c.py": ""}
    options = {"variables": {"PYTHONPATH": "/var/runtime:/var/task/one"}, "layers": (Layer(tmp_path / "layer"),)}
    async with handler_in(tmp_path / "code", files, **options) as run:
        assert await run.result() == 1


async def test_log_records_have_the_request_id(tmp_path):
    async with handler_in(tmp_path, {"app.py": LOGS, **OWN_RUNNER}) as run:
        first = await run.result("log.info('hidden'); log.error('seen')")
        own_format = "logging.root.handlers[0].setFormatter(logging.Formatter('%(aws_request_id)s %(message)s'))"
        second = await run.result(f"{own_format}; log.warning('own')")
    lines = [re.sub(r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z", "TIME", each).split() for each in run.lines]
    assert lines == [["[WARNING]", "TIME", "starting"], ["[ERROR]", "TIME", first, "seen"], [second, "own"]]


async def test_logs_follow_the_functions_format_and_level(tmp_path):
    variables = {"AWS_LAMBDA_LOG_FORMAT": "JSON", "AWS_LAMBDA_LOG_LEVEL": "TRACE"}
    async with handler_in(tmp_path, {"app.py": LOGS, **OWN_RUNNER}, variables=variables) as run:
        request_id = await run.result("log.debug('%d sacks', 3, extra={'mill': 4}, exc_info=KeyError('rye'))")
    expected = {"level": "DEBUG", "message": "3 sacks", "logger": "mill", "requestId": request_id, "mill": 4}
    assert json.loads(run.lines[-1]).items() >= (expected | {"errorType": "KeyError"}).items()
