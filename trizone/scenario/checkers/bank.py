"""Checks that transactions are atomic, for a workload that transfers money between accounts.

Each transfer also writes a *receipt* in the same transaction. At the end, the receipts must explain the balances, and
agree with the replies that the clients got.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from trizone.dynamo.values import Item

OPENING = 100
"""The initial balance of every account."""


@dataclass(slots=True)
class BankTransfer:
    """A requested transfer. `done` is whether the reply said that it happened, or None without a clear reply."""

    number: str
    """The name of the transfer's receipt."""
    source: int
    target: int
    amount: int
    inner: bool
    """Whether the receipt is an attribute of both accounts, rather than an item of its own."""
    done: bool | None = None


@dataclass
class Bank:
    """The record of all clients' operations. `accounts` is at most 100, so that one transaction can read them all."""

    accounts: int = 8
    transfers: list[BankTransfer] = field(default_factory=list)
    touches: list[bool | None] = field(default_factory=list)
    """The outcome of each plain write that increments an account's `touched`: done, refused, or None for unknown."""
    looks: int = 0
    """The number of times that a client read all accounts."""
    wrong: list[str] = field(default_factory=list)
    """The violations that clients noticed during the run."""


def balance_of(item: dict[str, Any]) -> int:
    """Return an account's balance. Its attribute `n`, if present, is the difference from the opening balance."""
    return OPENING + int(item.get("n", {"N": "0"})["N"])


def bank_violations(found: Iterable[Item], bank: Bank) -> Iterator[str]:
    """Yield a message for each inconsistency. `found` is all items of the tables, read after all transfers ended."""
    items = {item["id"].get("S", ""): item for item in found}
    accounts = [items.get(f"account-{number}", {}) for number in range(bank.accounts)]
    balances = [balance_of(account) for account in accounts]
    if sum(balances) != bank.accounts * OPENING:
        yield f"the accounts hold {balances}, in all {sum(balances)}"
    booked = [OPENING] * bank.accounts  # the balances that the receipts imply
    for transfer in bank.transfers:
        # A transfer happened if its receipt exists: as an attribute of the source account, or as an item's id.
        happened = transfer.number in (accounts[transfer.source] if transfer.inner else items)
        if transfer.inner and (transfer.number in accounts[transfer.target]) is not happened:
            yield f"{transfer} happened on one side"
        if happened:
            booked[transfer.source] -= transfer.amount
            booked[transfer.target] += transfer.amount
        if transfer.done is not None and transfer.done is not happened:
            yield f"{transfer} {'happened' if happened else 'did not happen'}"
    if booked != balances:
        yield f"the receipts add up to {booked}, the accounts hold {balances}"
    touched = sum(int(account.get("touched", {"N": "0"})["N"]) for account in accounts)
    least = bank.touches.count(True)
    most = len(bank.touches) - bank.touches.count(False)
    if not least <= touched <= most:
        yield f"accounts were touched {touched} times, clients did so {least} to {most} times"
