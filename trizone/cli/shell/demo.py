"""What `trizone demo` adds to the shell: a shop's table, commands that kill and restart nodes, and suggestions.

The table has the single-table design of examples/ecommerce.py:

    PK            SK                       what
    USER#1        PROFILE                  a customer
    USER#1        ORDER#2026-03-02#1001    that customer's orders, by date
    ORDER#1001    ITEM#01                  what is in an order
"""

from collections.abc import Iterator
from decimal import Decimal
from itertools import islice
from typing import Final

from trizone.cli.shell.locating import partitions_holding
from trizone.cli.shell.shell import Shell, ShellCommand
from trizone.cluster.faults.model import FaultError
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Index, KeySchema
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.toolkit.client.status_choice import status_reader

CUSTOMERS: Final = 20
ORDERS_EACH: Final = 3
_BATCH_ITEMS: Final = 25
_PRODUCTS: Final = {"Coffee": "9.99", "Tea": "4.50", "Honey": "7.25", "Bread": "3.10", "Olive oil": "12.80"}
_SHOP: Final = TableSpec(
    KeySchema(("PK",), ("SK",)),
    {"PK": "S", "SK": "S", "status": "S"},
    name="shop",
    global_indexes=(Index("by_status", KeySchema(("status",), ("SK",)), "ALL"),),
)
_KEY: Final = ("USER#1", "PROFILE")
_QUERY: Final = "SELECT * FROM shop WHERE PK = 'USER#1' AND SK = 'PROFILE';"
_LOCATE: Final = "\\locate shop USER#1 PROFILE"


def prepare(shell: Shell) -> None:
    """Create and fill the shop's table, and add the demo's commands. Raises CommandError."""
    try:
        shell.client.create_and_wait(_SHOP.request)
        items = shop_items()
        while batch := list(islice(items, _BATCH_ITEMS)):
            shell.client.write_all({_SHOP.name: [{"PutRequest": {"Item": item}} for item in batch]})
        shell.client.call("ExecuteStatement", Statement=_QUERY)  # a router loads PartiQL's grammar on first use
    except ApiError as error:
        raise CommandError(f"The shop's table cannot be loaded: {error.message.rstrip('.')}.", code=1) from None
    shell.add_commands(_COMMANDS)


def shop_items() -> Iterator[Item]:
    """Yield each customer's profile and orders, and each order's lines."""
    for customer in range(1, CUSTOMERS + 1):
        user = {"S": f"USER#{customer}"}
        yield {"PK": user, "SK": {"S": "PROFILE"}, "name": {"S": f"Customer {customer}"}, "credit": {"N": "100"}}
        for place in range(ORDERS_EACH):
            number = 1001 + (customer - 1) * ORDERS_EACH + place
            lines = list(_order_lines(number))
            total = sum(Decimal(line["price"]["N"]) * int(line["quantity"]["N"]) for line in lines)
            yield {
                "PK": user,
                "SK": {"S": f"ORDER#2026-{3 * (place + 1):02}-{customer + 1:02}#{number}"},
                "status": {"S": "OPEN" if place == ORDERS_EACH - 1 and customer % 2 else "SHIPPED"},
                "total": {"N": str(total)},
            }
            yield from lines


def _order_lines(number: int) -> Iterator[Item]:
    products = list(_PRODUCTS.items())
    for line in range(1, 2 + number % 3):
        product, price = products[(number + line) % len(products)]
        yield {
            "PK": {"S": f"ORDER#{number}"},
            "SK": {"S": f"ITEM#{line:02}"},
            "product": {"S": product},
            "price": {"N": price},
            "quantity": {"N": str(line)},
        }


def greet(shell: Shell) -> list[str]:
    """Print the suggested steps, and return what they ask the user to type."""
    (partition,) = partitions_holding(_SHOP, "", _KEY, status_reader(shell.cluster).status().partitions)
    steps = {
        "Read an item": _QUERY,
        "Find its three copies": _LOCATE,
        "Kill their leader": f"\\kill {partition.leader or partition.replicas[0].node}",
        "Read the item again": _QUERY,
        "Look at the cluster": "\\status",
    }
    print(f"Trizone serves {shell.endpoint} until you type \\quit, and then leaves nothing.")
    print(f"The table shop has {CUSTOMERS} customers and their orders. Try these, or \\help:\n")
    for number, (purpose, text) in enumerate(steps.items(), 1):
        print(f"{number}. {purpose}:\n   {text}")
    print()
    return list(dict.fromkeys(steps.values()))


def _kill(shell: Shell, node: str) -> None:
    router = shell.cluster.router
    killed = _kills(shell)
    if node in killed:
        raise CommandError(f"{node} is dead already; \\restart starts it again.", code=1)
    try:
        router.add_fault("kill", node=node, seconds=None)
    except FaultError as error:
        raise CommandError(str(error), code=1) from None
    shell.remark(f"{node} is dead until you type \\restart.")
    if killed:
        shell.remark("Without two of three copies, writes and strong reads time out. Try \\reads eventual.")
    else:
        shell.remark("The other two copies elect a leader where it led. Read again, and then try \\status.")


def _restart(shell: Shell) -> None:
    killed = _kills(shell)
    for fault_id in killed.values():
        shell.cluster.router.faults("DELETE", fault_id)
    if killed:
        shell.remark(f"The nodes start again and catch up. See it with {_LOCATE}")
    else:
        shell.remark("No node is dead.")


def _kills(shell: Shell) -> dict[str | None, int]:
    """Return the id of the fault that keeps each killed node dead."""
    return {each.fault.node: each.id for each in shell.cluster.router.faults("GET") if each.fault.kind == "kill"}


_COMMANDS: Final = (
    ShellCommand("kill", "NODE", "kill a storage node with SIGKILL", _kill),
    ShellCommand("restart", "", "start the killed nodes again", _restart),
)
