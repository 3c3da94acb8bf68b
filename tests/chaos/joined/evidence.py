"""What clients were told during a run, and what was found afterwards."""

import time
from collections import Counter, defaultdict
from typing import NamedTuple

from tests.simulation.workloads.strong import StrongHistory
from trizone.scenario.checkers.bank import Bank
from trizone.scenario.checkers.ledger import Ledger


class Restore(NamedTuple):
    """The eventual table of a region, restored to a moment of the monotonic clock."""

    region: str
    moment: float
    items: list


class Evidence:
    """All that the comparisons go by. Keys are a region, or a region and a table, unless noted."""

    def __init__(self, data):
        self.data = data
        self.began = self.ended = self.settled = float("inf")
        self.counts = Counter()  # by event
        self.faults = []

        self.home = StrongHistory(time.monotonic)
        self.contested = StrongHistory(time.monotonic)
        self.strong = StrongHistory(time.monotonic)
        self.banks = defaultdict(Bank)
        self.ledgers = defaultdict(Ledger)
        self.searches = []
        self.unexpected = []

        self.tables = {}
        self.indexes = {}  # by region, table and index
        self.vectors = {}  # by region and topic
        self.streams = {}
        self.handled = defaultdict(list)
        self.restores = []
        self.memory = defaultdict(list)  # (time, megabytes) by region, process and pid
        self.printed = []  # by the launchers
