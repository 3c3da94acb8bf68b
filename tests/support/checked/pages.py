"""Programs that read pages."""

import json
from concurrent.futures import ThreadPoolExecutor

from boto3.dynamodb.conditions import Attr, Key

from shop import client, table

ALL = {"KeyConditionExpression": Key("pk").eq("p")}


def names(items):
    return sorted(item["sk"] for item in items)


def list_one_page():
    return names(table.query(**ALL)["Items"])  # finds short-page


def list_two_pages():
    page = table.scan()  # finds short-page
    items = page["Items"]
    if "LastEvaluatedKey" in page:
        items += table.scan(ExclusiveStartKey=page["LastEvaluatedKey"])["Items"]
    return names(items)


def list_until_an_empty_page():
    items, start = [], {}
    while True:
        page = table.query(**ALL, FilterExpression=Attr("hidden").not_exists(), **start)  # finds short-page
        items += page["Items"]
        if not page["Items"] or "LastEvaluatedKey" not in page:
            return names(items)
        start = {"ExclusiveStartKey": page["LastEvaluatedKey"]}


def list_without_the_key():
    while True:
        page = table.query(**ALL)  # finds short-page
        if "LastEvaluatedKey" not in page:
            return names(page["Items"])


def list_by_statement():
    items = client.execute_statement(Statement="SELECT * FROM shop WHERE pk = 'p'")["Items"]  # finds short-page
    return [item["sk"]["S"] for item in items]


def list_in_a_pool():
    with ThreadPoolExecutor() as pool:
        return names(pool.submit(table.query, **ALL).result()["Items"])  # finds short-page


def list_in_a_loop():
    page = table.query(**ALL)
    items = page["Items"]
    while "LastEvaluatedKey" in page:
        page = table.query(**ALL, ExclusiveStartKey=page["LastEvaluatedKey"])
        items += page["Items"]
    return names(items)


def list_with_the_paginator():
    pages = client.get_paginator("scan").paginate(TableName="shop", FilterExpression="attribute_not_exists(gone)")
    return sorted(item["sk"]["S"] for page in pages for item in page["Items"])


def list_the_first_ten():
    return names(table.query(**ALL, Limit=10)["Items"])


def list_or_raise():
    page = table.query(**ALL)
    if page.get("LastEvaluatedKey"):
        raise OverflowError("too many")
    return names(page["Items"])


def find_any():
    return bool(table.query(**ALL, FilterExpression=Attr("hidden").not_exists(), Limit=1)["Items"])  # finds short-page


def find_the_first():
    return table.query(**ALL)["Items"][0]["sk"] == "a"


def page_and_token():
    page = table.query(**ALL)
    return names(page["Items"]), page.get("LastEvaluatedKey")


def page_as_http():
    page = table.query(**ALL)
    return {"body": json.dumps({"items": names(page["Items"]), "next": str(page.get("LastEvaluatedKey", ""))})}


def page_of_many_values():
    page = table.query(**ALL)
    return [list(range(2_000)) for _ in page["Items"]], page.get("LastEvaluatedKey")


def page_or_a_status():
    try:
        return {"statusCode": 200, "body": " ".join(list_or_raise())}
    except OverflowError:
        return {"statusCode": 500, "body": "too many"}


def page_and_whether_it_is_all():
    page = table.query(**ALL)
    return {"items": names(page["Items"]), "complete": "LastEvaluatedKey" not in page}


def page_whole():
    return table.query(**ALL)


LISTERS = [value for name, value in globals().items() if name.startswith("list_")]
