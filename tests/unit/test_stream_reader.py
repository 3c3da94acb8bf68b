"""`StreamReader` on a stream in memory that answers one shard or two records at a time."""

import pytest

from trizone.streams import FINISHED, StreamReader


class PagedStream:
    def __init__(self, **shards):
        """By id: the parent, the records' numbers, and whether it is closed."""
        self.shards, self.calls, self.fail_at = shards, [], 0

    def send(self, operation, request):
        self.calls.append(operation)
        if len(self.calls) == self.fail_at:
            raise ConnectionError
        if operation == "DescribeStream":
            name, *more = sorted(each for each in self.shards if each > request.get("ExclusiveStartShardId", ""))
            parent, _, is_closed = self.shards[name]
            numbers = {"EndingSequenceNumber": "99"} if is_closed else {}
            shard = {"ShardId": name, "SequenceNumberRange": numbers} | ({"ParentShardId": parent} if parent else {})
            return {"StreamDescription": {"Shards": [shard]} | ({"LastEvaluatedShardId": name} if more else {})}
        if operation == "GetShardIterator":
            return {"ShardIterator": (request["ShardId"], int(request.get("SequenceNumber", 0)))}
        name, after = request["ShardIterator"]
        _, numbers, is_closed = self.shards[name]
        page = [each for each in numbers if each > after][:2]
        following = {} if is_closed and not page else {"NextShardIterator": (name, max([after, *page]))}
        return {"Records": [{"dynamodb": {"SequenceNumber": str(each)}} for each in page], **following}


def family():
    """Children are listed before their parents."""
    return PagedStream(z=("gone", [1, 2, 3], True), y=("z", [], True), a=("y", [4], False), b=("y", [5], False))


def numbers(reader):
    return (int(record["dynamodb"]["SequenceNumber"]) for _, record in reader.read())


def test_parents_come_first_and_a_read_is_empty_only_at_the_end():
    reader = StreamReader(family().send, "arn", checkpoints := {})
    assert [list(numbers(reader)) for _ in range(4)] == [[1, 2], [3], [4, 5], []]
    assert checkpoints == {"z": FINISHED, "y": FINISHED, "a": "4", "b": "5"}


def test_stored_checkpoints_are_resumed_even_if_a_shard_has_expired():
    reader = StreamReader(family().send, "arn", {"gone": "7", "z": "finished", "y": "finished", "a": "4"})
    assert list(numbers(reader)) == [5]


def test_a_record_whose_handling_failed_comes_again():
    reader = StreamReader(family().send, "arn")
    assert 2 in numbers(reader)
    assert list(numbers(reader)) == [2, 3]


@pytest.mark.parametrize("call", range(1, 24))
def test_a_failed_request_loses_and_repeats_nothing(call):
    stream, found = family(), []
    reader, stream.fail_at = StreamReader(stream.send, "arn"), call
    with pytest.raises(ConnectionError):
        found.extend(number for _ in range(5) for number in numbers(reader))
    found.extend(number for _ in range(5) for number in numbers(reader))
    assert found == [1, 2, 3, 4, 5]


def test_shards_are_listed_rarely_but_late_children_are_found():
    stream = PagedStream(a=("", [], True))
    reader = StreamReader(stream.send, "arn")
    assert list(numbers(reader)) == []
    stream.shards["b"] = ("a", [1], False)
    assert list(numbers(reader)) == [1]
    stream.shards["c"], stream.calls = ("a", [2], False), []
    assert [number for _ in range(30) for number in numbers(reader)] == [2]
    assert stream.calls.count("DescribeStream") == 3  # the pages of one listing


def test_a_shard_that_expires_after_it_was_listed_is_passed_over():
    stream = family()
    reader = StreamReader(stream.send, "arn")
    assert list(numbers(reader)) == [1, 2]
    del stream.shards["z"]
    assert list(numbers(reader)) == [4, 5]
