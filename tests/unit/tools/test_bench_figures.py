"""`make figures` rounds against Trizone, and never hides a missing section or a mix of runs."""

import sys
from dataclasses import replace
from unittest.mock import patch

import pytest

from bench.figures import __main__ as program
from bench.figures.pages import rendered
from bench.figures.record import RESULTS, Figures, Record, Section, Setup, Stamp, UnavailableError, read_record
from bench.figures.rounding import Better, cell, rounded
from bench.figures.running import SECTIONS
from bench.figures.sizes import FULL
from bench.figures.tables import STEADY_FIGURES
from tests.support.sources import ROOT

SETUP = Setup("1.2.3", 2, "Some CPU", 24, "3.11.0", has_extension=True, size=FULL)
STAMP = Stamp("2030-01-02T03:04:05+00:00", "aaaaaaaa", was_busy=False)
LATER = Stamp("2030-01-09T03:04:05+00:00", "bbbbbbbb", was_busy=False)
JOBS = Figures({"backup": {"mb_per_second": [17.9, 12.0, 30.0], "cpu_s_per_gb": [40.1, 41.0, 39.0]}})


def block(name, **sections):
    page = f"before\n<!-- figures: {name} -->\nold figures\n<!-- end of figures -->\nafter\n"
    text = rendered(page, Record(sections))
    assert text.startswith("before\n")
    assert text.endswith("\nafter\n")
    assert "old figures" not in text
    return " ".join(text.split())


@pytest.mark.parametrize(
    ("value", "rate", "cost"),
    [
        (0.97, "0.97", "0.97"),
        (0.999, "0.99", "1.0"),
        (1, "1.0", "1.0"),
        (1.28, "1.2", "1.3"),
        (9.99, "9.9", "10"),
        (101, "100", "110"),
        (12_345, "12,000", "13,000"),
        (0.00123, "0.0012", "0.0013"),
        (0.1 + 0.2, "0.30", "0.30"),
        (0, "0", "0"),
    ],
)
def test_rates_are_rounded_down_and_costs_up(value, rate, cost):
    assert (rounded(value, Better.HIGHER), rounded(value, Better.LOWER)) == (rate, cost)


def test_a_cell_has_the_median_and_the_spread():
    assert [cell(values, Better.HIGHER) for values in ([90, 10, 20], [5], [])] == ["20 (10 to 90)", "5.0", "–"]


def test_each_column_is_rounded_in_its_own_direction():
    assert "| backup | 17 (12 to 30) | 41 (39 to 41) |" in block("jobs", jobs=Section(SETUP, STAMP, figures=JOBS))


def test_ratios_are_formed_within_a_round_and_the_readme_shows_the_worst():
    rates = {
        "get strong": {"trizone": [100, 200, 900], "other": [10, 400, 100]},  # the medians would give 2
        "put 1 KB": {"trizone": [999, 999, 999], "other": [1_000, 1_000, 1_000]},
        "batch of 25": {"trizone": [1, 1, 1], "other": [3, 3, 3]},
        "transact 2": {"trizone": [5, 5, 5], "other": [0, 0, 0]},
    }
    section = Section(SETUP, STAMP, figures=Figures(rates))
    assert "| transaction of two puts | – |" in block("emulators", emulators=section)
    headline = block("headline", emulators=section)
    assert "| other | 9.0 (0.50 to 10) | 0.99 (0.99 to 0.99) | 0.33 (0.33 to 0.33): batch of 25 puts |" in headline
    assert "`etcd` was not measured" in headline


def test_steady_costs_are_rounded_against_trizone_and_the_readme_shows_the_full_rates():
    figures = Figures()
    for cost in (1.01, 2.01, 9.01):
        for server in ("trizone", "etcd"):
            figures.add(f"default, large, 3,000 + 1,000: {server}", dict.fromkeys(STEADY_FIGURES, cost))
            figures.add(f"default, large, 300 + 100: {server}", dict.fromkeys(STEADY_FIGURES, 0.5))
    section = Section(SETUP, STAMP, figures=figures)
    table, headline = block("steady", steady=section), block("steady-headline", steady=section)
    assert "| default, large, 3,000 + 1,000: Trizone | 2.1 (1.1 to 9.1) |" in table
    assert "| default, large, 3,000 + 1,000: etcd | 2.0 (1.0 to 9.0) |" in table
    assert "| Trizone, default | 2.1 | 2.1 | 2.1 | 2.1 | 2.1 | | etcd, default | 2.0 |" in headline
    assert "0.50" in table
    assert "0.50" not in headline


def test_failed_requests_stand_below_their_table():
    figures = Figures(JOBS.rounds)
    figures.note_failures("backup", 3)
    figures.note_failures("export", 0)
    text = block("jobs", jobs=Section(SETUP, STAMP, figures=figures))
    assert "backup: 3 requests" in text
    assert "export" not in text


def test_the_method_names_the_commit_and_machine_of_each_section_and_a_busy_machine():
    first = Section(SETUP, STAMP)
    whole = block("method", jobs=first, cold=first)
    assert "These figures are of Trizone 1.2.3, measured on 2030-01-02 at commit `aaaaaaaa`" in whole
    assert "provisional" not in whole
    later = Section(replace(SETUP, version="1.3.0", processor="New CPU"), replace(LATER, was_busy=True))
    _, old, new = block("method", jobs=first, data=later, cold=first).split("The figures of ")
    assert old.startswith("`jobs` and `cold` are of Trizone 1.2.3, measured on 2030-01-02 at commit `aaaaaaaa`")
    assert new.startswith("`data` are of Trizone 1.3.0, measured on 2030-01-09 at commit `bbbbbbbb`")
    assert "Some CPU" in old
    assert "New CPU" in new
    assert "provisional" in new


def test_the_readme_compares_like_modes_and_explains_its_brackets():
    rates = {"trizone": [12], "trizone deployed": [6], "etcd": [4], "etcd deployed": [3]}
    etcd = Section(SETUP, STAMP, figures=Figures({"get strong": rates, "put 1 KB": rates}))
    headline = block("headline", etcd=etcd)
    assert "| etcd | 3.0 | 3.0 | 3.0: consistent get | | etcd, both deployed | 2.0 | 2.0 |" in headline
    assert "For etcd, each figure is the median of 3 rounds of 5 s, with the lowest and highest in brackets" in headline
    shorter = replace(etcd, setup=replace(SETUP, size=replace(FULL, headline_s=1)))
    assert "For the emulators, each figure is the median of 3 rounds of 1 s" in block(
        "headline", etcd=etcd, emulators=shorter
    )


@pytest.fixture
def run(monkeypatch, tmp_path):
    """A function that runs the command on a pretended machine, with these functions as its only sections."""
    monkeypatch.setattr(sys, "platform", "linux")
    monkeypatch.setattr(program, "current_setup", lambda size: replace(SETUP, size=size))
    monkeypatch.setattr(program, "current_stamp", lambda: STAMP)

    def call(*arguments, **sections):
        monkeypatch.setattr(sys, "argv", ["figures", f"--out={tmp_path}", *arguments])
        with patch.dict(SECTIONS, sections, clear=True):
            return program.main()

    return call


def raising(error):
    def measure(_size):
        raise error

    return measure


def test_a_section_without_figures_says_why_and_the_others_go_on(run, tmp_path):
    cold, data = raising(UnavailableError("it needs root")), raising(SystemExit("no /secret/path"))
    assert run(cold=cold, data=data, jobs=lambda _: JOBS) == 1
    page = (tmp_path / "docs/running/sizing.md").read_text(encoding="utf-8")
    assert "`cold` was not measured, because it needs root." in page
    assert "`data` was not measured, because it failed." in page
    assert "| backup | 17 " in page
    assert "secret" not in (tmp_path / RESULTS).read_text()


def test_a_repeat_keeps_the_other_sections_and_a_new_run_does_not(run, tmp_path):
    run(jobs=lambda _: JOBS, background=raising(OSError()))
    assert run("--only", "background", "--rounds=7", background=lambda _: JOBS) == 0
    sections = read_record(tmp_path / RESULTS).sections.values()
    assert [(each.figures, each.setup.size.rounds) for each in sections] == [(JOBS, 3), (JOBS, 7)]
    with pytest.raises(SystemExit):
        run(background=lambda _: JOBS, data=raising(SystemExit(1)), jobs=lambda _: JOBS)  # as on SIGTERM
    assert list(read_record(tmp_path / RESULTS).sections) == ["background"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--rounds=0"], "above 0"),
        (["--tiny", f"--out={ROOT}"], "does not write to the docs"),
        (["--render", "--out=no-such-folder"], "measure first"),
    ],
)
def test_a_call_that_cannot_work_is_refused(run, capsys, arguments, message):
    run(jobs=lambda _: JOBS)
    with pytest.raises(SystemExit):
        run(*arguments, jobs=raising(SystemExit(1)))
    assert message in capsys.readouterr().err
