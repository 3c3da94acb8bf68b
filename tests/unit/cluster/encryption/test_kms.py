"""Which answers of a KMS server are decisions about a key."""

import pytest

from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.encryption.kms import KmsService
from trizone.cluster.net.http_client import HttpAnswer, HttpClient
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import Settings


@pytest.mark.parametrize(
    ("status", "body", "error"),
    [
        (400, b'{"__type": "com.amazonaws.kms#DisabledException"}', KeyRefusedError),
        (400, b'{"__type": "AccessDeniedException", "Message": "No."}', KeyRefusedError),
        (400, b'{"__type": "InvalidArnException"}', KeyRefusedError),
        (400, b'{"__type": "ValidationException"}', KeyRefusedError),
        (200, b'{"KeyMetadata": {"Arn": "a", "KeyState": "PendingDeletion"}}', KeyRefusedError),
        (400, b'{"__type": "ThrottlingException"}', KeyUnreachableError),
        (400, b'{"__type": "UnrecognizedClientException"}', KeyUnreachableError),
        (500, b'{"__type": "DisabledException"}', KeyUnreachableError),
        (404, b"<html>\xff", KeyUnreachableError),
        (200, b"[]", KeyUnreachableError),
    ],
)
async def test_only_an_answer_about_the_key_refuses_it(monkeypatch, status, body, error):
    async def request(*_):
        return HttpAnswer(status, {}, body)

    monkeypatch.setattr(HttpClient, "request", request)
    with pytest.raises(error):
        await KmsService(Settings(cluster_id="any", kms_endpoint="http://127.0.0.1:1"), SystemClock()).describe("")


async def test_a_denial_concerns_the_whole_key_only_without_a_context(monkeypatch):
    async def request(*_):
        return HttpAnswer(400, {}, b'{"__type": "AccessDeniedException"}')

    monkeypatch.setattr(HttpClient, "request", request)
    service = KmsService(Settings(cluster_id="any", kms_endpoint="http://127.0.0.1:1"), SystemClock())
    for call, is_of_whole_key in ((service.describe("a"), True), (service.wrap("a", b"", {}), False)):
        with pytest.raises(KeyRefusedError) as raised:
            await call
        assert raised.value.is_of_whole_key == is_of_whole_key
