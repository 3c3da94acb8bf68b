"""A consumer of a stream that lives through a disaster, and notes every number that names two different records."""

from tests.simulation.workloads.streams import StreamReader

_GONE = ("TrimmedDataAccessException", "ResourceNotFoundException")


class LastingConsumer(StreamReader):
    """`seen` has each written (id, version). Like the Kinesis Client Library, it gives up a shard that is gone."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.seen = set()
        self._events = {}
        self._sequences = {}
        self._is_gone = False

    async def _read(self, shard, limit=0):
        self._is_gone = False
        await super()._read(shard, limit)
        if self._is_gone:
            self._ended.add(shard)

    async def _call(self, operation, body, *allowed):
        reply = await super()._call(operation, body, *allowed, *_GONE)
        self._is_gone |= reply is not None and reply.error in _GONE
        return reply

    def _take(self, shard, record):
        change = record["dynamodb"]
        id_, sequence = change["Keys"]["id"]["S"], change["SequenceNumber"]
        write = id_, int(change["NewImage"]["n"]["N"]) if "NewImage" in change else None
        if self._events.setdefault(record["eventID"], write) != write:
            self.wrong.append(f"an event id is used twice: {write}")
        if sequence <= self._sequences.get(id_, "") and write not in self.seen:
            self.wrong.append(f"the sequence numbers of an item do not rise: {write} at {sequence}")
        self._sequences[id_] = self._last[shard] = sequence
        self.seen.add(write)
        self.read.append(write)
