"""Runs AWS's DAX clients, each in a process of its own, and makes their answers comparable with boto3's."""

import json
import subprocess
from contextlib import contextmanager
from fractions import Fraction

import pytest

from tests.clients.environments import HOME, Client, NotHereError, command, prepare
from tests.clients.projects import environment, java

_SCRIPTS = {
    "python": Client("dax-python", "dax_relay.py", python=("amazon-dax-client",)),
    "javascript": Client("dax-javascript", "dax_relay.mjs", node=("@amazon-dax-sdk/client-dax",)),
}
_JAVA_CLASSES = {"java1": "DaxRelay1", "java2": "DaxRelay2"}
DAX_CLIENTS = (*_SCRIPTS, *_JAVA_CLASSES)


def installed(language):
    """The client's folder. Skips the test if the client cannot be installed."""
    client = _SCRIPTS[language]
    try:
        prepare(client, HOME / client.name)
    except NotHereError as reason:
        pytest.skip(str(reason))
    return HOME / client.name


def _relay(language, url):
    if language in _JAVA_CLASSES:
        return java(_JAVA_CLASSES[language], url)
    return command(_SCRIPTS[language], installed(language), url)


@contextmanager
def dax_client(language, url, *credentials, **variables):
    """Yields a function that calls an operation. A failure is an answer with an `error`."""
    words, pipe = _relay(language, url), subprocess.PIPE
    with subprocess.Popen(words, env=environment(*credentials, **variables), stdin=pipe, stdout=pipe) as process:

        def call(operation, **request):
            process.stdin.write(json.dumps([operation, request]).encode() + b"\n")
            process.stdin.flush()
            line = process.stdout.readline() or '{"error": "the client has ended"}'
            return json.loads(line, object_hook=_without_nulls)

        try:
            yield call
        finally:
            process.kill()


def _without_nulls(members):
    return {name: member for name, member in members.items() if member is not None}


def comparable(value, name=""):
    """Numbers by value, sets without order, and no members that are null."""
    if isinstance(value, dict):
        return {name: comparable(member, name) for name, member in value.items() if member is not None}
    if name in ("SS", "NS", "BS"):
        return sorted(comparable(member, name[0]) for member in value)
    if isinstance(value, list):
        return [comparable(member) for member in value]
    return Fraction(value) if name == "N" else value
