"""Cuts the bytes of a connection into calls. They have no lengths: the method says how many values follow. Pure.

In DAX's protocol, a connection is a sequence of CBOR values. The first five are the greeting, which starts with
`MAGIC`. Its second value says whether replies come in frames, and its fourth is a map of headers. Each call is then
`SERVICE`, the method's id, and the arguments.
"""

from typing import Any, NamedTuple

from trizone.cache.wire.cbor import MORE, CborReader, WireError, expect

MAGIC = "J7yne5G"
SERVICE = 1
METHODS = {
    1489122155: ("Authorize", 5),
    455855874: ("Endpoints", 0),
    -742646399: ("DefineKeySchema", 1),
    -1230579644: ("DefineAttributeListId", 1),
    670678385: ("DefineAttributeList", 1),
    263244906: ("GetItem", 3),
    -2106490455: ("PutItem", 4),
    1425579023: ("UpdateItem", 3),
    1013539361: ("DeleteItem", 3),
    -931250863: ("Query", 3),
    -1875390620: ("Scan", 2),
    -697851100: ("BatchGetItem", 2),
    116217951: ("BatchWriteItem", 2),
    1866287579: ("TransactGetItems", 4),
    -1160037738: ("TransactWriteItems", 9),
}
"""The name of each method, and the number of its arguments."""

UNAUTHENTICATED_SIZE_MAX = 32 << 10
"""Bytes of a call before authentication: room for a signature with a session token."""

SIZE_MAX = 17 << 20
"""Bytes of a call: DynamoDB's 16 MB, and room for the encoding."""

_BYTES_PER_VALUE = 32  # a value of one byte takes far more as an object, so values are limited too
_OBJECT_SIZE = 64
_DEPTH_MAX = 64  # above DynamoDB's 32, so that a value that is a little too deep gets DynamoDB's error
_GREETING_VALUES = 5
_WANTS_FRAMES = 1  # version 2 of the client for Java sends this, and the others 0
_GO_V2_AGENT = "DaxGoV2Client-"
_SELECT, _ALL_ATTRIBUTES = 15, 1


class DaxCall(NamedTuple):
    """A request as it was sent."""

    operation: str
    arguments: list[Any]


class Calls:
    """The calls of one connection, after its greeting."""

    def __init__(self) -> None:
        self.greeted = self.wants_frames = False
        self._reader = CborReader(size_max=0, count_max=0, depth_max=_DEPTH_MAX)
        self._values: list[Any] = []
        # `_wanted` is the current call's total number of values. It is 0 or -1 until the method is known.
        self._operation, self._wanted = "", 0
        self._is_go_v2 = False
        self.feed = self._reader.feed
        self.limit(UNAUTHENTICATED_SIZE_MAX)

    @property
    def held(self) -> int:
        """About the bytes of memory that the current call and the unread input take. Zero between calls."""
        reader = self._reader
        return reader.size + _OBJECT_SIZE * reader.count + reader.unread

    @property
    def unread(self) -> int:
        """Bytes of input that were not yet read."""
        return self._reader.unread

    def limit(self, size_max: int) -> None:
        """Set the size of the largest call. A call that was too large can then go on."""
        self._reader.size_max, self._reader.count_max = size_max, size_max // _BYTES_PER_VALUE

    def take(self) -> DaxCall | None:
        """The next call, if it is complete. It counts as held until `finish`."""
        values, take = self._values, self._reader.take
        while (value := take()) is not MORE:
            values.append(value)
            if not self.greeted:
                self._greet()
            elif len(values) == 2:
                if values[0] != SERVICE or expect(value, int) not in METHODS:
                    raise WireError("its method is unknown")
                self._operation, count = METHODS[value]
                self._wanted = 2 + count
            if len(values) == self._wanted:
                if self._operation == "Authorize" and self._reader.size > UNAUTHENTICATED_SIZE_MAX:  # sessions keep it
                    raise WireError("its signature is too large")
                self._values, self._wanted = [], 0
                if self._is_go_v2 and self._operation in ("Query", "Scan"):
                    _drop_default_select(values[-1])
                return DaxCall(self._operation, values[2:])
        return None

    def finish(self) -> None:
        """Forget the size of the call that was taken."""
        self._reader.size = self._reader.count = 0

    def _greet(self) -> None:
        """Check the greeting so far, and consume it once it is complete."""
        if self._values[0] != MAGIC:
            raise WireError("it does not come from a DAX client")
        self.wants_frames = self._values[1:2] == [_WANTS_FRAMES]
        if len(self._values) == _GREETING_VALUES:
            self.greeted, self._wanted = True, -1
            header = self._values[3]
            self._is_go_v2 = type(header) is dict and str(header.get("UserAgent")).startswith(_GO_V2_AGENT)
            self._values.clear()
            self.finish()


def _drop_default_select(options: object) -> None:
    """Remove the ALL_ATTRIBUTES that version 2 of the client for Go sends for a request without Select.

    DynamoDB would refuse it beside a projection, and for a global index that lacks attributes.
    """
    if type(options) is dict and options.get(_SELECT) == _ALL_ATTRIBUTES:
        del options[_SELECT]
