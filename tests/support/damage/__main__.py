"""Prints the outcomes of structured damages: python -m tests.support.damage [--each N] [--deflated] [--json]"""

import argparse
import json
import tempfile
from collections import Counter
from functools import partial
from pathlib import Path
from random import Random

from tests.support.damage import logs, pages, transfers
from tests.support.damage.stores import StoreTrials

COLUMNS = ("harmless", "repaired", "repaired after a crash", "waiting", "wrong")
KINDS = (StoreTrials, pages.DAMAGES), (logs.LogTrials, logs.DAMAGES), (transfers.TransferTrials, transfers.DAMAGES)
DEFLATED = ((partial(StoreTrials, deflates=True), pages.DAMAGES),)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--each", type=int, default=100, help="trials for each kind of damage")
    parser.add_argument("--deflated", action="store_true", help="damage only a store, whose rows are deflated")
    parser.add_argument("--json", action="store_true")
    arguments, table = parser.parse_args(), {}
    with tempfile.TemporaryDirectory() as folder:
        for kind, damages in DEFLATED if arguments.deflated else KINDS:
            trials = kind(Path(folder))
            for damage in damages:
                table[damage] = Counter(trials.outcome(damage, Random(f"{damage} {n}")) for n in range(arguments.each))
    if arguments.json:
        print(json.dumps(table))
        return
    print("| damage |", " | ".join(COLUMNS), "|")
    for damage, counts in (table | {"all": sum(table.values(), Counter())}).items():
        print(f"| {damage} |", " | ".join(str(counts[column]) for column in COLUMNS), "|")


if __name__ == "__main__":
    main()
