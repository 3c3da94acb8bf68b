"""Reads a table's triggers for an open page, with the user's own credentials.

A trigger is a Lambda event source *mapping*, which passes the records of a stream to a function.
"""

import contextlib
from itertools import islice
from operator import itemgetter
from typing import Final

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.trigger_view import TableTriggers, refusal_text
from trizone.console.session import ConsoleSession
from trizone.dynamo.errors import ApiError
from trizone.testing.handlers.attachment import function_of, table_of

FAILURES_SHOWN: Final = 100
READS_PER_SEARCH: Final = 15
"""Mappings of the table's earlier streams are found only among all of the cluster's, so that list is read rarely."""


class TriggerWatch:
    """Polls one table. The page sets `chosen` to the UUID of the mapping whose failures to read, else the first's."""

    def __init__(self, session: ConsoleSession, table: str) -> None:
        self.chosen = ""
        self._session, self._client, self._table = session, session.mappings, table
        self._streams: set[str] = set()
        self._reads = 0

    def read(self, stream: str, visible: slice) -> TableTriggers:
        """Return the table's mappings, the chosen one's failures, and the Kinesis destinations. Raises ApiError.

        `stream` is the ARN of the table's newest stream, or "". A mapping's status reads every shard, so it is fetched
        only for the chosen mapping and those in the `visible` rows.
        """
        destinations = self._destinations()
        try:
            mappings = self._mappings(stream)
        except ApiError as error:
            if error.status >= 500 or error.type == "ThrottlingException":
                raise
            return TableTriggers(destinations, refusal=refusal_text(error))
        if not mappings:
            return TableTriggers(destinations)
        chosen = next((each for each in mappings if each["UUID"] == self.chosen), mappings[0])
        for each in {each["UUID"]: each for each in (chosen, *mappings[visible])}.values():
            with contextlib.suppress(ApiError):  # denied, or deleted meanwhile
                each.update(self._client.status(each["UUID"]))
        try:
            failures = list(islice(self._client.failures(chosen["UUID"]), FAILURES_SHOWN))
        except ApiError as error:
            return TableTriggers(destinations, mappings, chosen, failures_refusal=error.message)
        failures.sort(key=itemgetter("timestamp"), reverse=True)  # those of different shards come out of order
        return TableTriggers(destinations, mappings, chosen, failures)

    def _mappings(self, stream: str) -> list[Json]:
        """List the mappings of the known streams. The first of every `READS_PER_SEARCH` calls searches all mappings."""
        if self._reads % READS_PER_SEARCH:
            streams = (self._streams | {stream}) - {""}
            found = [each for arn in streams for each in self._client.listed(EventSourceArn=arn)]
        else:
            found = [each for each in self._client.listed() if table_of(each) == self._table]
        self._streams, self._reads = {each["EventSourceArn"] for each in found}, self._reads + 1
        return sorted(found, key=lambda each: (function_of(each), each["EventSourceArn"]))

    def _destinations(self) -> list[Json] | None:
        action = ApiAction("DescribeKinesisStreamingDestination", {"TableName": self._table})
        with contextlib.suppress(ApiError):
            return list(self._session.send(action).get("KinesisDataStreamDestinations", ()))
        return None
