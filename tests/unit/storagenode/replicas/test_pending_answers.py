"""Answers leave with the entries that they rest on, or are refused with all others."""

from trizone.cluster.wire import common_pb2, storage_pb2
from trizone.storagenode.replicas.pending_answers import PendingAnswers, WriteResult

REFUSAL = common_pb2.Refusal(reason=common_pb2.Refusal.NOT_LEADER)


class Asker:
    """Notes what it is told."""

    def __init__(self, name: str, told: list[tuple[str, object]]) -> None:
        self._name = name
        self._told = told

    def write(self, reply: WriteResult) -> None:
        self._told.append((self._name, reply))

    def refuse(self, refusal: common_pb2.Refusal) -> None:
        self._told.append((self._name, refusal))


def reply(size: int) -> storage_pb2.WriteReply:
    return storage_pb2.WriteReply(new_size=size)


def test_answers_leave_in_order_once_their_entries_are_committed() -> None:
    told: list[tuple[str, object]] = []
    answers = PendingAnswers()
    answers.expect(5, (Asker("put", told), reply(1)))
    answers.expect(6)
    answers.expect(8, (Asker("late", told), reply(3)))
    assert answers.join(6, Asker("refused by it", told), reply(2))
    assert answers.join(5, Asker("again", told), reply(1))
    assert (len(answers), answers.released_up_to) == (3, 0)

    answers.release_up_to(7)
    assert told == [("put", reply(1)), ("again", reply(1)), ("refused by it", reply(2))]
    assert (len(answers), answers.released_up_to) == (1, 6)
    assert not answers.join(6, Asker("too late", told), reply(2)), "its entry is committed: nothing is to be waited for"


def test_those_that_cannot_be_given_are_refused_once() -> None:
    told: list[tuple[str, object]] = []
    answers = PendingAnswers()
    answers.expect(1, (Asker("answered", told), reply(1)))
    answers.release_up_to(1)
    answers.expect(2, (Asker("first", told), reply(1)))
    answers.expect(3, (Asker("second", told), reply(1)), (Asker("third", told), reply(1)))

    answers.refuse_all(REFUSAL)
    answers.refuse_all(REFUSAL)
    assert told[1:] == [("first", REFUSAL), ("second", REFUSAL), ("third", REFUSAL)]
    assert (len(answers), answers.released_up_to) == (0, 1), "what was answered stays so"
