"""Programs that never end under a fault."""

from shop import client, typed

PUTS = {"shop": [{"PutRequest": {"Item": typed(name)}} for name in "ab"]}


def spin():
    reply = client.batch_write_item(RequestItems=PUTS)  # finds unprocessed
    while reply["UnprocessedItems"]:
        try:
            sum(range(100_000))
        except BaseException:
            continue
