"""A trigger gets every write after a recovery, whether its checkpoint is ahead of the table, behind it or lost."""

import orjson

from tests.simulation.archive.stories import run
from tests.simulation.followers.fates import EMPTY, TwoZonesLost, auto_admins_for, each_disaster
from tests.simulation.scenarios.histories import TABLE
from tests.support.waiting import until
from trizone.dynamo.triggers.batches import Returned
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.triggers import mappings


class RecordingFunction:
    def __init__(self):
        self.keys = {}  # by event id

    async def deliver(self, batch):
        for record in orjson.loads(batch.event())["Records"]:
            self.keys.setdefault(record["eventID"], record["dynamodb"]["Keys"]["id"]["S"])
        return Returned(b"null")


@each_disaster(EMPTY)
def test_every_later_write_is_delivered(fate, offline):
    async def story(copy, _):
        async def delivers(prefix, count):
            keys = {f"{prefix}-{number}" for number in range(count)}
            for key in sorted(keys):
                await copy.call("PutItem", TableName=TABLE, Item={"id": {"S": key}})
            await until(lambda: keys <= set(function.keys.values()), 20, 0.2)
            assert not keys - set(function.keys.values())

        function, member = RecordingFunction(), copy.cluster.routers[0]
        member.on_start = lambda router: router.triggers.deliver(lambda: function)
        await member.crash()
        await copy.start()
        stream = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
        table = (await copy.call("UpdateTable", TableName=TABLE, StreamSpecification=stream))["TableDescription"]
        mapping = EventSourceMapping("one", table["LatestStreamArn"], "function")
        await member.process.start(mappings.create(mapping, member.router.triggers.context))
        await delivers("old", 5)
        disaster = TwoZonesLost(copy.cluster, fate, offline)
        await disaster.fall_behind(TABLE)
        await delivers("lost", 30)
        await disaster.strike_and_recover()
        await delivers("new", 15)

    run(story, auto_admins=auto_admins_for(fate, offline))
