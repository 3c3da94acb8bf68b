"""The answers and the warning for clients that expect DynamoDB Local."""

import pytest

from trizone.api.http.messages import HttpRequest, plain_response
from trizone.router.dynamodb_local import health_answer, watching_keys

HEALTH = {b"x-trizone-health": b"1"}


@pytest.mark.parametrize(
    ("line", "headers", "imitating", "plain"),
    [
        (b"GET /", {}, 400, 200),
        (b"HEAD /", {}, 400, 400),
        (b"GET /shell", {}, 400, 400),
        (b"GET /", {b"accept": b"text/html"}, 200, 200),
        (b"GET /", HEALTH, 200, 200),
        (b"HEAD /shell/", HEALTH, 200, 200),
        (b"GET /trizone/nothing", HEALTH, 404, 404),
        (b"OPTIONS /", {b"origin": b"http://localhost"}, 200, 200),
    ],
)
def test_the_status_for_a_health_check(line, headers, imitating, plain):
    request = HttpRequest(*line.split(), headers, b"")
    answers = [health_answer(request, plain_response(request, "1"), keeps_root=each) for each in (False, True)]
    assert [answer.status for answer in answers] == [imitating, plain]
    assert all(not answer.body for answer in answers if request.method == b"HEAD")


def test_only_the_second_key_of_an_application_causes_a_warning(caplog):
    handled, warnings = [], []
    handle = watching_keys(lambda request, _: handled.append(request))
    for key, agent in [(b"", 1), (b"a", 1), (b"console", 0), (b"", 1), (b"a", 1), (b"b", 1), (b"a", 1), (b"c", 1)]:
        headers = {b"authorization": b"Credential=%b/x" % key} | ({b"user-agent": b"sdk"} if agent else {})
        handle(HttpRequest(b"POST", b"/", headers, b""), print)
        warnings.append(len(caplog.records))
    assert warnings == [0, 0, 0, 0, 0, 1, 1, 1]
    assert len(handled) == 8
