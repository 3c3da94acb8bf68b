"""A group of prepares or commits has the effect of its members, or none at all."""

from random import Random

import pytest
from msgspec.structs import replace

from tests.support.builders.node import LoneNode
from tests.support.samples.partition import INDEXED, NOW_MS, TABLE, Leader, item, key, leader_with_an_item, outline
from tests.support.samples.transactions import (
    MISSING,
    PRESENT,
    add,
    check,
    delete,
    finish,
    prepare,
    put,
    together,
    transact,
)
from tests.support.tiers import tiered
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.serving.refusals import plan_mismatch
from trizone.storagenode.space.admission import grows_data
from trizone.storagenode.state.addressing import range_refusal
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.transactions import Mark, OnCommit
from trizone.storagenode.state.writes.decisions import Answer, Propose, Repeat
from trizone.storagenode.state.writes.deduplication import reply_from

FIRST = prepare(put(item("b", 1)), add("a", 1, 100), operation_id=101, attempt="first")
SECOND = prepare(put(item("b", 2, v={"S": "four"})), operation_id=102, attempt="second")
COMMITS = together(finish("first", ("b", 1), ("a", 1), commit=True), finish("second", ("b", 2), commit=True))


def test_two_transactions_take_two_entries_and_survive_a_restart_between_them():
    leader = leader_with_an_item()
    start = leader.position
    leader.decide(together(FIRST, SECOND))
    assert leader.put(item("b", 2)).reply.type == "TransactionConflictException"
    leader.apply()
    leader = Leader(leader.store)
    assert leader.get("b", 1) is None
    leader.decide(COMMITS)
    leader.apply()
    assert (leader.get("a", 1)["n"], leader.get("b", 2)["v"]) == ({"N": "101"}, {"S": "four"})
    assert (leader.position, leader.partition.marks) == (start + 2, {})


@pytest.mark.parametrize("retried", [FIRST, SECOND])
def test_a_retried_prepare_gets_the_sizes_that_it_would_have_got_alone(retried):
    alone = [each.write for each in leader_with_an_item().decide(retried).reply.results]
    sizes = storage_pb2.TransactReply(old_sizes=[w.old_size for w in alone], new_sizes=[w.new_size for w in alone])
    leader = leader_with_an_item()
    payload = leader.decide(together(FIRST, SECOND)).payload
    assert leader.decide(retried) == Answer(sizes, leader.position)
    leader.decide(COMMITS)
    leader.apply()
    restarted = Leader(leader.store)
    assert restarted.decide_all(together(FIRST, SECOND)) == [Repeat(leader.position - 1, id_) for id_ in (101, 102)]
    assert restarted.decide(retried) == Repeat(leader.position - 1, retried.operation_id)
    assert reply_from(commands.decode(payload), retried.operation_id) == sizes


def _second(action=None, single_round_id=0, **options):
    request = prepare(action or put(item("c", 1)), operation_id=102, attempt="second", **options)
    request.prepare.single_round_id = single_round_id
    return request


UNUSUAL_MEMBERS = {
    "failed condition": (None, _second(check("c", 1, PRESENT))),
    "same item": (None, _second(delete("b", 1))),
    "late": (None, _second(started_ms=NOW_MS - 60_001)),
    "marked": (prepare(check("c", 1, MISSING), operation_id=7, attempt="other"), _second()),
    "failed before": (_second(check("c", 1, PRESENT)), _second()),
    "known token": (transact(delete("c", 1), operation_id=7, token="t"), _second(token="t")),
    "done before a split": (transact(delete("c", 1), operation_id=7), _second(single_round_id=7)),
}


@pytest.mark.parametrize("applied", [False, True])
@pytest.mark.parametrize("case", UNUSUAL_MEMBERS)
def test_an_unusual_member_of_a_group_is_decided_as_if_it_had_come_alone(case, applied):
    leader, single, (earlier, second) = leader_with_an_item(), leader_with_an_item(), UNUSUAL_MEMBERS[case]
    for each in leader, single:
        if earlier is not None:
            each.decide(earlier)
        if applied:
            each.apply()
    assert leader.decide_all(together(FIRST, second)) == [single.decide(FIRST), single.decide(second)]


def test_a_large_prepare_ends_the_entry():
    leader = leader_with_an_item()
    leader.put(item("c", 1, v={"S": "x" * GROUP_BYTES_MAX}))
    group = together(FIRST, _second(add("c", 1, 1)), prepare(put(item("d", 1)), operation_id=103, attempt="third"))
    assert outline(leader.decide_all(group)) == [(Propose, 2), (Propose, 1)]


def test_transactions_on_an_indexed_table_share_entries():
    leader = Leader(table=INDEXED)
    prepares = [prepare(put(item("a", n, a={"S": "a"})), operation_id=n, attempt=str(n)) for n in (1, 2)]
    assert outline(leader.decide_all(together(*prepares))) == [(Propose, 2)]
    leader.decide(together(*[finish(str(n), ("a", n), commit=True) for n in (1, 2)]))
    leader.apply()
    assert leader.partition.statistics().local_indexes[0].items == 2


def test_repeated_commits_wait_for_the_first_and_leave_later_marks_alone():
    leader = leader_with_an_item()
    leader.decide(together(FIRST, SECOND))
    leader.decide(COMMITS)
    assert leader.decide(COMMITS).after == leader.position
    leader.decide(prepare(delete("b", 2), operation_id=103, attempt="third"))
    assert isinstance(leader.decide(COMMITS), Answer)
    leader.apply()
    assert list(leader.partition.marks) == [key("b", 2)]


def test_commits_of_large_items_get_their_own_entries():
    leader = leader_with_an_item()
    leader.decide(SECOND)
    leader.decide(prepare(put(item("b", 1, v={"S": "x" * GROUP_BYTES_MAX})), operation_id=101, attempt="first"))
    assert outline(leader.decide_all(COMMITS)) == [(Propose, 1), (Propose, 1)]
    leader.apply()
    assert (leader.partition.marks, leader.partition.statistics().items) == ({}, 3)


@pytest.mark.parametrize("group", [together(FIRST, SECOND), COMMITS])
def test_one_foreign_key_refuses_the_group(group):
    lowest, middle, highest = sorted([key("a", 1), key("b", 1), key("b", 2)])
    assert range_refusal(group, KeyRange(lowest, highest + b"\0"), None) is None
    assert range_refusal(group, KeyRange(lowest, highest), None)
    assert range_refusal(group, KeyRange(middle, highest + b"\0"), None)


async def test_a_full_disk_or_a_new_schema_stops_prepares_but_not_commits():
    hosted = LoneNode().leader(table=replace(TABLE, id=COMMITS.table))
    assert grows_data(together(FIRST, SECOND), TABLE)
    assert plan_mismatch(hosted, together(FIRST, SECOND)).reason == common_pb2.Refusal.SCHEMA_CHANGED
    assert (grows_data(COMMITS, TABLE), plan_mismatch(hosted, COMMITS)) == (False, None)


def test_the_stored_layout():
    prepares = commands.decode(
        b"\x01\x0e\x94\x05\x81\xc4\x01k\x97\xc4\x01t\xc4\x01a\x05\x01\x02\x03\xc4\x02{}\x91\x09\x91\x01"
    )
    mark = Mark(transaction=b"t", attempt=b"a", stamp=5, on_commit=OnCommit.PUT, old_size=2, size=3, body=b"{}")
    assert (prepares.stamp, prepares.marks, prepares.operation_ids, prepares.counts) == (5, {b"k": mark}, [9], [1])
    commits = commands.decode(b"\x01\x0f\x92\x06\x81\xc4\x01k\xc4\x01a")
    assert (commits.stamp, commits.attempts) == (6, {b"k": b"a"})


def _random_transaction(random, number):
    rows = [("r", each) for each in random.sample(range(40), random.randint(1, 3))]
    actions = [
        random.choice([put(item(*row, v={"S": "x" * number})), add(*row, 1), delete(*row), check(*row, MISSING)])
        for row in rows
    ]
    return prepare(*actions, operation_id=number, attempt=str(number)), finish(str(number), *rows, commit=True)


def _state(leader):
    leader.apply()
    holders = {row: mark.attempt for row, mark in leader.partition.marks.items()}
    return [leader.get("r", each) for each in range(40)], holders, leader.partition.statistics()


@pytest.mark.parametrize("seed", tiered(range(2), slow=range(5)))
def test_groups_lead_to_the_same_state_as_single_requests(seed):
    random, grouping, single, unfinished = Random(seed), Leader(), Leader(), []
    for number in range(1, 400, 2):
        prepares, commits = zip(*[_random_transaction(random, number + each) for each in range(2)], strict=True)
        unfinished += commits
        random.shuffle(unfinished)
        due, unfinished = unfinished[1:], unfinished[:1]
        for requests in prepares, due:
            grouping.decide_all(together(*requests))
            for request in requests:
                single.decide(request)
            if random.random() < 0.3:
                assert _state(grouping) == _state(single)
    assert grouping.position < 0.8 * single.position
