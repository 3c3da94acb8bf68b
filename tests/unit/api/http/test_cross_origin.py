"""What a browser is told about who may call: pages of this machine, those that a setting names, and no others."""

import pytest

from tests.support.fakes.router_http import Client, HttpAnswer, post
from trizone.api.http.cross_origin import ANY, CrossOrigin
from trizone.api.http.messages import HttpRequest

ALLOW = "access-control-allow-origin"
APP = "https://app.example"
NODE = {"user-agent": "node", "accept-language": "*"}
POWERSHELL = {"user-agent": "Mozilla/5.0 (Windows NT 10.0; Microsoft Windows 10.0.22631; en-US) PowerShell/7.4.1"}


def _ask(origin: str, *origins: str) -> HttpAnswer:
    client = Client(cross_origin=CrossOrigin(origins))
    client.send(post(Origin=origin))
    return client.answer


@pytest.mark.parametrize(
    "origin",
    [
        "http://localhost",
        "http://localhost:3000",
        "https://LOCALHOST:3000",
        "http://shop.localhost:5173",
        "http://127.0.0.1:8080",
        "http://127.1.2.3",
        "http://[::1]:3000",
    ],
)
def test_pages_of_this_machine_may_call(origin: str) -> None:
    answer = _ask(origin)
    assert answer.headers[ALLOW] == origin
    assert answer.headers["vary"] == "origin"
    assert "x-amzn-requestid" in answer.headers["access-control-expose-headers"]


@pytest.mark.parametrize(
    "origin",
    [
        APP,
        "null",
        "http://localhost.example",
        "http://notlocalhost",
        "http://127.0.0.1.example",
        "http://127.0.0.1:3000.example",
        "http://example/localhost",
        "http://example:localhost",
        "http://128.0.0.1",
        "http://localhost, https://app.example",
        "",
    ],
)
def test_others_may_not(origin: str) -> None:
    answer = _ask(origin)
    assert answer.status == 200  # whoever is no browser does not care
    assert not [name for name in answer.headers if name.startswith("access-control")]


def test_a_setting_adds_origins() -> None:
    assert _ask(APP, "https://App.example").headers[ALLOW] == APP
    assert ALLOW not in _ask("https://other.example", APP).headers
    assert ALLOW not in _ask("http://app.example", APP).headers
    assert _ask("http://localhost:3000", APP).headers[ALLOW] == "http://localhost:3000"


def test_all_may_be_allowed() -> None:
    assert _ask(APP, ANY).headers[ALLOW] == "*"
    assert _ask("null", ANY).headers[ALLOW] == "*"


def test_refusals_are_for_pages_too() -> None:
    client = Client(body_max=10)
    client.send(post(b"x" * 11, Origin="http://localhost:3000"))
    assert client.answer.status == 413
    assert client.answer.headers[ALLOW] == "http://localhost:3000"


def test_each_answer_is_for_the_page_that_asked() -> None:
    client = Client(hold=True)
    client.send(post(Origin="http://localhost:1") + post() + post(Origin="http://localhost:2"))
    for number in (2, 1, 0):
        client.respond(number, b"{}")
    assert [answer.headers.get(ALLOW) for answer in client.answers()] == [
        "http://localhost:1",
        None,
        "http://localhost:2",
    ]


@pytest.mark.parametrize(
    ("request_line", "host", "headers", "served"),
    [
        ("POST /", "site.example:8000", {"origin": "http://site.example:8000"}, False),
        ("POST /", "127.0.0.1:8000", {"origin": "null"}, False),
        ("POST /", "127.0.0.1:8000", {"origin": "http://localhost.site.example"}, False),
        ("POST /", "127.0.0.1:8000", {"origin": "http://localhost:3000"}, True),
        ("POST /", "trizone:8000", {"origin": APP}, True),
        ("POST /", "trizone.default.svc:8000", {"accept-language": "*"}, True),
        ("GET /", "site.example", {"accept-language": "en"}, True),
        ("GET /trizone/status", "trizone.default.svc:8000", {"user-agent": "curl/8"}, True),
        ("GET /trizone/status", "site.example:8000", {"user-agent": "curl/8", "accept-language": ""}, False),
        ("GET /trizone/status", "trizone:8000", NODE | {"sec-fetch-mode": "cors"}, True),
        ("GET /trizone/status", "trizone:8000", POWERSHELL, True),
        # What a page can make of its own request:
        ("GET /trizone/status", "site.example", NODE, False),
        ("GET /trizone/status", "site.example", NODE | {"sec-fetch-mode": "cors", "sec-fetch-site": "none"}, False),
        ("GET /trizone/status", "site.example", POWERSHELL | {"accept-language": "*"}, False),
        ("GET /trizone/hot/orders", "site.example:8000", {"user-agent": "Mozilla/5.0"}, False),
        ("GET /trizone/status", "10.0.0.1.site.example", {"accept-language": "en"}, False),
        ("GET /trizone/status", "127.0.0.1:8000", {"sec-fetch-site": "cross-site"}, False),
        ("GET /trizone/status", "127.0.0.1:8000", {"sec-fetch-site": "cross-site", "origin": APP}, True),
        *(
            ("GET /trizone/status", host, {"accept-language": "en"}, True)
            for host in ("localhost:8000", "10.0.0.1:8000", "[fd00::1]:8000", "app.example")
        ),
    ],
)
def test_only_allowed_pages_reach_the_cluster(request_line: str, host: str, headers: dict, served: bool) -> None:
    sent = {name.encode(): value.encode() for name, value in {"host": host, **headers}.items()}
    request, handled, answers = HttpRequest(*request_line.encode().split(), sent, b""), [], []
    CrossOrigin([APP]).guarding(lambda each, _: handled.append(each))(request, answers.append)
    assert (handled, [answer.status for answer in answers]) == (([request], []) if served else ([], [403]))
