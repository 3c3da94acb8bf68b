"""Every HTTPS client gets its TLS context from `trusting`, so that all of them accept the same authorities."""

import ast

import pytest

from tests.support.sources import PACKAGES, ROOT, python_files, tree

WITH_OWN_TRUST = {"create_default_context", "_create_unverified_context", "SSLContext", "build_opener"}
NEED_A_CONTEXT = {"HTTPSConnection", "HTTPSHandler", "urlopen"}
ALLOWED = {
    "trizone/cluster/net/trust.py": "it defines `trusting`",
    "trizone/cluster/security/https.py": "it makes a server's context",
    "trizone/operator_tools/launcher/readiness.py": "it verifies nothing, and sends no secret",
}


def name_of(node):
    return getattr(node, "attr", getattr(node, "id", ""))


def has_own_trust(module):
    """Return whether the module makes a context, or uses a client in any way but a call with one."""
    calls = [node for node in ast.walk(module) if isinstance(node, ast.Call)]
    with_context = {call.func for call in calls if any(each.arg == "context" for each in call.keywords)}
    clients = {node for node in ast.walk(module) if name_of(node) in NEED_A_CONTEXT}
    defaults = (each for call in calls for each in call.keywords if ast.unparse(each) in ("ssl=True", "context=None"))
    return bool(clients - with_context) or any(defaults) or any(name_of(call.func) in WITH_OWN_TRUST for call in calls)


def test_no_client_has_its_own_trust():
    words = (*WITH_OWN_TRUST, *NEED_A_CONTEXT, "ssl=")
    paths = [path for path in python_files(*PACKAGES) if any(map((ROOT / path).read_text("utf-8").count, words))]
    found = {path for path in paths if has_own_trust(tree(path))}
    assert found == set(ALLOWED), "Pass a context from `trusting` in trizone/cluster/net/trust.py."


@pytest.mark.parametrize(
    "source",
    [
        "http.client.HTTPSConnection(host)",
        "(HTTPSConnection if tls else HTTPConnection)(host)",
        "urlopen(url, context=None)",
        "HTTPSConnection(host, context=ssl.create_default_context())",
        "asyncio.open_connection(host, port, ssl=True)",
    ],
)
def test_the_search_finds_them(source):
    assert has_own_trust(ast.parse(source))
