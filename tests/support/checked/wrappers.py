"""Programs that share functions which send their requests."""

from contextlib import suppress

from batches import puts
from pages import ALL, names
from shop import client, key, table
from writes import CANCELLED, INCREMENT


def query(**request):
    reply = table.query(**request)
    print(reply["Count"])
    return reply


def page():
    reply = query(**ALL)
    return names(reply["Items"]), reply.get("LastEvaluatedKey")


def items(**request):
    return table.query(**request)["Items"]  # finds short-page


def list_all():
    reply = query(**ALL)
    found = reply["Items"]
    while "LastEvaluatedKey" in reply:
        reply = query(**ALL, ExclusiveStartKey=reply["LastEvaluatedKey"])
        found += reply["Items"]
    return names(found)


def list_few():
    return names(query(**ALL)["Items"])  # trizone: accept short-page (there are four)


def list_orders():
    return names(query(**ALL)["Items"])  # finds short-page


def list_without_the_token():
    found, _ = page()  # finds short-page
    return found


def list_items():
    return names(items(**ALL))


def list_items_again():
    return names(items(**ALL))


def send(requested):
    return client.batch_write_item(RequestItems=requested)["UnprocessedItems"]


def write_all(wanted):
    left = puts(wanted)
    while left:
        left = send(left)


def write_once(wanted):
    send(puts(wanted))  # finds unprocessed


def update(expression, value):
    table.update_item(Key=key("a"), UpdateExpression=expression, ExpressionAttributeValues={":n": value})


def transact(actions):
    client.transact_write_items(TransactItems=actions)


def load(name):
    return table.get_item(Key=key(name))["Item"]


def count_by_setting():
    update("SET n = :n", 1)


def count_by_adding():
    update("ADD n :n", 1)  # finds lost-reply


def increment(expression="ADD n :n"):
    update(expression, 1)  # finds lost-reply


def count_by_default():
    increment()


def count_with_all_locals(pk="p", sk="a", n=1):
    item = locals()
    load("b")
    table.put_item(Item=item)


def count_or_raise():
    transact(INCREMENT)


def count_and_swallow():
    with suppress(CANCELLED):
        transact(INCREMENT)  # finds conflict


def count_or_swallow_further_out():
    with suppress(CANCELLED):
        count_or_raise()  # finds conflict


def count_and_look():
    update("SET n = :n", 1)
    assert load("a")["n"]  # finds stale-read


def load_lazily(name):
    yield load(name)


def save_all(rows):
    for row in rows:
        table.put_item(Item=row | {"sk": "a"})


def count_by_copying():
    table.put_item(Item=key("b") | {"n": 1})
    save_all(load_lazily("b"))  # finds stale-read
    table.put_item(Item=key("b") | {"n": 0})


def get_lazily(**request):
    yield table.get_item(**request)["Item"]


def count_by_copying_a_chosen_item():
    table.put_item(Item=key("b") | {"n": 1})
    save_all(map(dict, get_lazily(Key=key("b"))))  # finds stale-read
    table.put_item(Item=key("b") | {"n": 0})


def count_and_poll():
    update("SET n = :n", 1)
    while not load("a")["n"]:
        pass


LISTERS = [value for name, value in globals().items() if name.startswith("list_")]
COUNTERS = [value for name, value in globals().items() if name.startswith("count_")]
