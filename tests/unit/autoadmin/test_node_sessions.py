"""Which copies of the catalog a new session continues."""

from types import SimpleNamespace

import pytest

from trizone.autoadmin.node_sessions import NodeSessions
from trizone.cluster.wire.node_pb2 import Report


@pytest.mark.parametrize(
    ("version", "resumes", "sent_from"),
    [(120, False, (1, 120)), (105, True, (1, 105)), (105, False, (0, 0)), (115, True, (0, 0)), (130, True, (0, 0))],
    ids=["current", "a failover", "away during a rollback", "perhaps of a lost history", "ahead"],
)
def test_only_a_copy_of_this_history_is_continued(version, resumes, sent_from):
    assert trusted(version, resumes, age_s=60) == sent_from


def test_a_process_that_may_just_have_been_rolled_back_continues_no_older_copy():
    assert trusted(105, resumes=True, age_s=20) == (0, 0)


def trusted(version, resumes, age_s):
    control = SimpleNamespace(inherited=(1, 110), topology=SimpleNamespace(at=(1, 120)), now=[age_s, 0].pop)
    report = Report(catalog_epoch=1, catalog_version=version, resumes=resumes)
    return NodeSessions(control, *[None] * 6)._trusted_copy(report)
