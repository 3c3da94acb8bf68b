"""The books of the bank are right: every transfer happened wholly, once or not at all, and clients heard the truth."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from trizone.dynamo.values import Item

OPENING = 100


@dataclass(slots=True)
class BankTransfer:
    """What a client asked for. `done`: whether it happened, as the client heard; None: it heard nothing clear."""

    number: str
    source: int
    target: int
    amount: int
    inner: bool
    """Whether the receipt is on the accounts."""
    done: bool | None = None


@dataclass
class Bank:
    """What all clients did and saw. Of `accounts` there are at most 100, so that one transaction reads all."""

    accounts: int = 8
    transfers: list[BankTransfer] = field(default_factory=list)
    touches: list[bool | None] = field(default_factory=list)
    """Single writes to accounts: done or refused; None: unknown."""
    looks: int = 0
    wrong: list[str] = field(default_factory=list)


def balance_of(item: dict[str, Any]) -> int:
    """What is on an account; an account that nobody has used yet is as it was opened."""
    return OPENING + int(item.get("n", {"N": "0"})["N"])


def wrong_books(found: Iterable[Item], bank: Bank) -> Iterator[str]:
    """What does not add up. `found`: all items of the bank's tables, once nothing is under way any more."""
    items = {item["id"].get("S", ""): item for item in found}
    accounts = [items.get(f"account-{number}", {}) for number in range(bank.accounts)]
    balances = [balance_of(account) for account in accounts]
    if sum(balances) != bank.accounts * OPENING:
        yield f"the accounts hold {balances}, in all {sum(balances)}"
    booked = [OPENING] * bank.accounts
    for transfer in bank.transfers:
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
    least, most = bank.touches.count(True), len(bank.touches) - bank.touches.count(False)
    if not least <= touched <= most:
        yield f"accounts were touched {touched} times, clients did so {least} to {most} times"
