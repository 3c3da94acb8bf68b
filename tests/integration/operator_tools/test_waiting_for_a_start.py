"""A command that waits for a cluster prints only its verdict, although each attempt has an event loop of its own."""

import socket

import pytest

from tests.support.launching import finished


@pytest.mark.extended
def test_servers_that_are_named_but_not_started_cause_no_traceback(tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        settings = tmp_path / "router.toml"
        settings.write_text(f'cluster_id = "abc"\nauto_admins = ["localhost:{closed.getsockname()[1]}"]\n')
        ended = finished("status", "--check", "--wait", "5", "--config", str(settings))
    assert (ended.returncode, ended.stdout.partition(":")[0]) == (1, "unavailable")
    assert "Traceback" not in ended.stderr
