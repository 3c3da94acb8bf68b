"""The reason phrases of status lines."""

import pytest

from trizone.api.http.bodies import encode
from trizone.api.http.messages import HttpResponse


@pytest.mark.parametrize(
    "line", [b"403 Forbidden", b"405 Method Not Allowed", b"413 Request Entity Too Large", b"429 Too Many Requests"]
)
def test_a_status_has_its_phrase(line):
    head, _ = encode(HttpResponse(status=int(line[:3]), body=b"", request_id="ID"), {}, b"", b"")
    assert head.startswith(b"HTTP/1.1 " + line + b"\r\n")
