"""A leader tells apart the first attempts that share an operation id."""

import pytest

from tests.support.samples.partition import Leader, item, update
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.state.writes.decisions import Answer, Propose, Repeat

RETRY = 0


def send(leader, tag, expression="ADD n :one"):
    request = update("a", 1, expression, {":one": {"N": "1"}}, operation_id=77)
    request.tags.append(tag)
    return leader.decide(request)


@pytest.mark.parametrize("applies", [False, True], ids=["in flight", "applied"])
@pytest.mark.parametrize(
    ("tags", "written"), [((1, 1, 2, 1, RETRY, 2, 3), [1, 2, 3]), ((RETRY, 1, 1, 2, 1, 2), [RETRY, 2])]
)
def test_each_call_is_written_once(tags, written, applies):
    leader, proposed = Leader(), []
    for tag in tags:
        if isinstance(send(leader, tag), Propose):
            proposed.append(tag)
        if applies:
            leader.apply()
    assert proposed == written


def test_after_a_restart_a_first_attempt_gets_its_own_answer_and_a_retry_the_last():
    leader = Leader()
    send(leader, 1), send(leader, 2), leader.apply()
    last, restarted = leader.position, Leader(leader.store)
    assert [send(restarted, tag) for tag in (1, 2, RETRY)] == [Repeat(at, 77) for at in (last - 1, last, last)]
    assert isinstance(send(restarted, 3), Propose)


def test_a_failure_holds_for_its_own_call_alone():
    def fails(tag):
        return isinstance(send(leader, tag, "SET n = n + :one").reply, storage_pb2.Failure)

    leader = Leader()
    assert [fails(1), fails(2)] == [True, True]
    leader.put({**item("a", 1), "n": {"N": "0"}})
    assert [fails(tag) for tag in (RETRY, 3, 1, 2, RETRY)] == [True, False, True, True, False]
    leader.delete("a", 1)
    assert [fails(tag) for tag in (4, RETRY, 3)] == [True, True, False]


def test_the_retry_of_a_throttled_call_is_not_taken_for_the_call_before(monkeypatch):
    leader = Leader()
    send(leader, 1)
    with monkeypatch.context() as patch:
        patch.setattr(type(leader.partition.items.meter), "admit", lambda *_, **__: storage_pb2.Failure())
        assert send(leader, 2).throttled
    assert [type(send(leader, tag)) for tag in (RETRY, RETRY, 2, 3)] == [Propose, Answer, Answer, Propose]
