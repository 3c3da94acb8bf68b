"""The journal leader's rule for admitting writes."""

from random import Random

import pytest

from trizone.cluster.wire.regions_pb2 import JournalEntry
from trizone.replicator.strong import admission
from trizone.replicator.strong.admission import JournalAdmission


def submission(region, base, keys):
    return JournalEntry(id=1, region=region, base=base, rows=[{"key": key.encode()} for key in keys])


def test_only_another_regions_later_write_makes_a_row_lose():
    rule = JournalAdmission(epoch_start=1)
    rule.entry_of(submission("east", 1, "a"), 2)
    rule.entry_of(submission("west", 1, "b"), 3)
    entry = JournalEntry.FromString(rule.entry_of(submission("east", 1, "abc"), 4))
    assert ([row.key for row in entry.rows], entry.expired, entry.lost) == ([b"c"], [0], [1])


@pytest.mark.parametrize("seed", range(20))
def test_only_the_first_copy_of_a_submission_writes_and_never_over_an_unseen_write(seed, monkeypatch):
    monkeypatch.setattr(admission, "KEY_BYTES_MAX", 400)
    random, rule, sent, last, admitted = Random(seed), JournalAdmission(1), [], {}, 0
    for position in range(2, 300):
        if random.random() < 0.03:
            rule = JournalAdmission(position)
            continue
        is_copy = bool(sent) and random.random() < 0.3
        base = max(1, position - random.randint(1, 6))
        sent.append(random.choice(sent) if is_copy else submission("east", base, random.sample("abcdefgh", 2)))
        rows = JournalEntry.FromString(rule.entry_of(sent[-1], position)).rows
        assert not (is_copy and rows)
        assert all(last.get(row.key, 0) <= base for row in rows)
        last |= {row.key: position for row in rows}
        admitted += len(rows)
    assert admitted > 100
