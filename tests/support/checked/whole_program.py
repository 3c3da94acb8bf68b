"""A program for `trizone run --check`, which sees only its requests. Its arguments name the programs to test."""

import sys

import batches
import pages
import reads
import shop_tests
import writes
from shop import client, table

for name in sys.argv[1:]:
    shop_tests.create_table(client)
    for sk in shop_tests.NAMES:
        table.put_item(Item={"pk": "p", "sk": sk, "n": 0})
    if hasattr(batches, name):
        getattr(batches, name)("wxyz")
        assert all("Item" in table.get_item(Key={"pk": "p", "sk": sk}, ConsistentRead=True) for sk in "wxyz")
    elif hasattr(pages, name):
        assert getattr(pages, name)() == shop_tests.NAMES
    else:
        (getattr(writes, name, None) or getattr(reads, name))()
        assert table.get_item(Key={"pk": "p", "sk": "a"}, ConsistentRead=True)["Item"]["n"] <= 1
    client.delete_table(TableName="shop")
