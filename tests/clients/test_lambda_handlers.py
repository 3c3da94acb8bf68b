"""Handlers that use AWS's own libraries: the runtime client awslambdaric, and the batch processor of Powertools."""

from __future__ import annotations

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, Client, NotHereError, prepare
from tests.support.handlers import (
    check_python,
    create,
    put,
    seen,
    trigger_run,
)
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
        with pytest.raises(TriggerError, match="dropped 1 record"):
            trizone_cluster.triggers.wait(30)
        assert seen(run).count("good") == 1
        assert seen(run).count("bad") > 1
