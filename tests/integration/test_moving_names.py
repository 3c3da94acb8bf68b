"""The real transport follows a name to its new address, and survives a failing name server."""

import shlex

import pytest

from tests.support.launching import isolated
from tests.support.sources import ROOT


@pytest.mark.extended
def test_a_name_is_resolved_again_and_no_working_stream_is_closed(tmp_path):
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    program = f'cd {shlex.quote(str(ROOT))}; "$PYTHON" -m tests.integration.moving_names'
    result = isolated(f"mount -n --bind resolv.conf /etc/resolv.conf; {program}", tmp_path)
    assert (result.returncode, result.stderr) == (0, "")
