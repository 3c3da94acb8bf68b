"""Fields put together by hand are what the library writes."""

from hypothesis import given
from hypothesis import strategies as st

from trizone.cluster.net.protobuf import before_bytes, number_field, varint
from trizone.cluster.wire import storage_pb2

numbers = st.integers(0, 63).flatmap(lambda bits: st.integers(0, (2 << bits) - 1))
"""As many small ones as large ones, up to 64 bits."""


@given(numbers, numbers, st.binary(max_size=20_000))
def test_fields_are_as_the_library_writes_them(number: int, key: int, data: bytes) -> None:
    assert number_field(1, number) == storage_pb2.Reply(id=number).SerializeToString() or not number
    assert before_bytes(1, len(data)) + data == storage_pb2.ItemReply(item=data).SerializeToString() or not data
    replies = storage_pb2.ReplyBatch(replies=[storage_pb2.Reply(id=key), storage_pb2.Reply(id=number)])
    parts = [reply.SerializeToString() for reply in replies.replies]
    assert b"".join(before_bytes(1, len(part)) + part for part in parts) == replies.SerializeToString()


@given(st.integers(16, 1 << 20))
def test_numbers_of_fields_may_take_more_than_a_byte(number: int) -> None:
    assert number_field(number, 5) == varint(number << 3) + b"\x05"
    assert storage_pb2.Reply.FromString(number_field(40, 5)).node_ms == 5
