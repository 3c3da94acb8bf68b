"""The workload's clients that move money between accounts and read them all, to check that transactions are atomic."""

import uuid
from collections import deque
from collections.abc import Iterable
from random import Random
from typing import Any

from trizone.scenario.checkers.bank import OPENING, Bank, BankTransfer, balance_of, bank_violations
from trizone.scenario.checks import CheckEvidence
from trizone.scenario.workload.caller import WorkloadCaller
from trizone.scenario.workload.tables import WorkloadTables, key_of
from trizone.toolkit.client.dynamo_client import DynamoClient

TRANSFERS_MAX = 40_000
"""A bound on the recorded transfers, which even the longest scenario does not reach."""
COLLISIONS_MAX = 2
"""After this many cancelled reads in a row, transfers wait for the reader.

On a slow cluster they would otherwise starve it, which would be mistaken for a pause of the cluster.
"""
SHOWN_ATTEMPTS = 8


class BankClients:
    """The bank's two clients: one thread may call `transfer`, and another `look`.

    Each transfer also puts an item, its *receipt*, into the items table, which shows later whether it happened.
    """

    def __init__(self, caller: WorkloadCaller, tables: WorkloadTables, evidence: CheckEvidence) -> None:
        self._caller = caller
        self._tables = tables
        self._evidence = evidence
        self._bank = Bank()
        self._gets = [_get(tables.accounts, f"account-{number}") for number in range(self._bank.accounts)]
        self._latest: deque[str] = deque(maxlen=SHOWN_ATTEMPTS)
        self._random = Random()
        self._collisions = 0

    def transfer(self) -> None:
        """Move an amount. All attempts have one token, so it must be applied at most once."""
        number = len(self._bank.transfers)
        if number >= TRANSFERS_MAX or self._collisions >= COLLISIONS_MAX:
            return
        source, target = self._random.sample(range(self._bank.accounts), 2)
        amount = self._random.randint(1, 9)
        # `transfer.number` is the receipt's key, and `inner=False` says that the receipt is an item of its own.
        transfer = BankTransfer(f"receipt-{number}", source, target, amount, inner=False, done=False)
        self._bank.transfers.append(transfer)
        receipt = {"Put": {"TableName": self._tables.items, "Item": key_of(transfer.number)}}
        actions = [self._move(source, -amount), self._move(target, amount), receipt]
        request = {"TransactItems": actions, "ClientRequestToken": str(uuid.uuid4())}
        for attempt in self._caller.attempts("TransactWriteItems", lambda: request):
            self._latest.append(f"{attempt}: move {amount} from account {source} to {target}, with {transfer.number}")
            # `done` is None for an unknown outcome. A later refusal (False) does not rule out that attempt's effect.
            if attempt.done is not False:
                transfer.done = attempt.done
        if transfer.done:
            self._evidence.count()

    def look(self) -> None:
        """Read all accounts in one transaction, and check that their sum is unchanged."""
        for attempt in self._caller.attempts("TransactGetItems", lambda: {"TransactItems": self._gets}):
            if attempt.error == "TransactionCanceledException":
                self._collisions += 1
        self._collisions = 0
        if attempt.done:
            balances = [balance_of(each.get("Item", {})) for each in attempt.response["Responses"]]
            total = len(balances) * OPENING
            if sum(balances) != total:
                summary = f"the accounts held {sum(balances)} in all, not {total}"
                self._evidence.violate(summary, *self._latest.copy(), f"{attempt}: read the accounts as {balances}")

    def settled_accounts(self, reader: DynamoClient) -> list[dict[str, Any]]:
        """Read the accounts. Raises ApiError while a transfer holds one of them, or its receipt."""
        responses = reader.call("TransactGetItems", TransactItems=self._gets)["Responses"]
        for transfer in self._bank.transfers:
            if transfer.done is None:  # it may still be committing; this read then fails, and the caller retries
                reader.call("TransactGetItems", TransactItems=[_get(self._tables.items, transfer.number)])
        return [each["Item"] for each in responses if "Item" in each]

    def audit(self, accounts: list[dict[str, Any]], keys: Iterable[str]) -> None:
        """Compare the accounts at the end with the receipts among these keys, and with what the client heard."""
        for problem in bank_violations([*accounts, *map(key_of, keys)], self._bank):
            self._evidence.violate(problem)

    def _move(self, account: int, amount: int) -> dict[str, Any]:
        return {
            "Update": {
                "TableName": self._tables.accounts,
                "Key": key_of(f"account-{account}"),
                "UpdateExpression": "ADD n :n",
                "ExpressionAttributeValues": {":n": {"N": str(amount)}},
            }
        }


def _get(table: str, key: str) -> dict[str, Any]:
    return {"Get": {"TableName": table, "Key": key_of(key)}}
