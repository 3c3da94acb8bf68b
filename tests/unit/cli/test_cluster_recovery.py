"""How `trizone cluster recover` prints a plan."""

from trizone.cli.cluster_recovery import RecoveryPrinter
from trizone.cluster.archive.later_states import ArchivedState
from trizone.cluster.catalog.recoveries import Fate, PartitionLoss
from trizone.cluster.clients.recovery import LostNode, RecoveryReport

NAMES = [f"table-{number:04}" for number in range(1000)]
PLAN = RecoveryReport(
    "planned",
    1,
    (LostNode(2, "b", "b", "b:1"),),
    losses=(
        *(PartitionLoss(number, number, name, Fate.SURVIVOR, "a", 9, 5) for number, name in enumerate(NAMES)),
        *(PartitionLoss(number, 1000, "split", Fate.ANCESTOR, "a", 9, 77) for number in (1001, 1002)),
        PartitionLoss(1003, 1001, "worst", Fate.EMPTY),
    ),
    untouched_tables=tuple(f"other-{name}" for name in NAMES),
    untouched_partitions=1000,
    archived=(ArchivedState("split", problem="No answer"), *(ArchivedState(name, is_later=True) for name in NAMES)),
    advice=tuple(f"Another region refills {name}." for name in NAMES),
)


def printed(capsys, *, details):
    RecoveryPrinter(details=details).plan(PLAN)
    return [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]


def test_a_thousand_tables_fit_one_screen_with_the_worst_first(capsys):
    lines = printed(capsys, details=False)
    assert len(lines) < 50
    assert max(map(len, lines)) < 240
    assert lines[3:5] == ["worst 1003 nothing - all items", "split 1001, 1002 a 77 writes since before a split"]
    shown = sum(line.startswith("table-") for line in lines)
    assert any(line.startswith(f"and {len(NAMES) - shown} more that may lack the latest writes") for line in lines)


def test_the_details_leave_nothing_out(capsys):
    text = "\n".join(printed(capsys, details=True))
    assert text.count(NAMES[-1]) == 4  # as a loss, left alone, in the archive and in the advice
    assert "state of split is unknown: No answer." in text
