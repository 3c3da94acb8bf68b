"""Names and values that break careless quoting, and a table that has them."""

from trizone.console.model import forms
from trizone.dynamo.values import canonical_item

DIGITS = "12345678901234567890123456789012345678"
MARKUP = "<script>window.ran=1</script><img src=x onerror=window.ran=1>{{7*7}}`${window.ran=1}`"
QUOTES = 'it\'s "$(echo x)" `echo y` \\n ${a} $${b} %{c} ! é😀'
ATTRIBUTES = canonical_item(
    {
        MARKUP: {"S": MARKUP},
        QUOTES: {"S": QUOTES + "\r\n\t\x00\u2028"},
        ":label": {"S": "window.ran=1"},
        "=1+1": {"S": "=2+2"},
        "B": {"M": {"B": {"S": "AQ=="}}},
        "big": {"N": DIGITS},
        "empty": {"S": ""},
        "list": {"L": [{"NULL": True}, {"BOOL": False}, {"NS": ["1", DIGITS]}, {"M": {"$B": {"S": "x"}}}]},
    }
)
BINARY = {"bytes": {"B": "AP8n"}, "set": {"BS": ["AQ==", "Ag=="]}}


def key(pk, sk=0):
    return {"pk": {"S": pk}, "sk": {"N": str(sk)}}


def new_table(api, name, items=(), view=""):
    action = forms.new_table(name, view, "pk", "S", "sk", "N")
    api.create_and_wait(action.request)
    for at in range(0, len(items), 25):
        api.call(
            "BatchWriteItem", RequestItems={name: [{"PutRequest": {"Item": each}} for each in items[at : at + 25]]}
        )
    return action.result


def stored(api, name):
    items = api.call("Scan", TableName=name, ConsistentRead=True)["Items"]
    return sorted(items, key=lambda item: (item["pk"]["S"], int(item["sk"]["N"])))
