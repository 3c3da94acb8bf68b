"""What a search concludes from runs that are flaky, vary, or fail when they are repeated."""

import codecs
import json
from itertools import count

import pytest

from trizone.testing.check.model import CallSite, Exchange, Origin, RecordedRun
from trizone.testing.check.search import Runner
from trizone.testing.check.session import CheckOptions, CheckSession

SITE = CallSite("app.py", 3, "charge", operation="UpdateItem")


def write(fault="", **item):
    return Exchange(
        SITE, Origin(), "UpdateItem", "t", "", "digest", ["t/a/"], writes=True, fault=fault, after={"t/a/": item}
    )


def checked(folder, undisturbed, disturbed, **options):
    """Check one test, whose runs these functions give. Returns the text and whether the check has failed."""
    session = CheckSession(CheckOptions(folder, **options))
    session.search.learn("test", undisturbed(), is_comparable=True)
    runner = Runner(lambda plan: {"test": disturbed() if plan["test"] else undisturbed()}, 1, 3, 2)
    session.run(runner, lambda *_: None)
    lines, has_failed = session.finish(lambda _: "again")
    return "\n".join(lines), has_failed


def once():
    return RecordedRun([write(n="1")], "passed")


def twice():
    return RecordedRun([write("lost-reply", n="1"), write(n="2")], "passed")


def test_other_data_confirms_a_finding_although_ids_and_times_vary(tmp_path):
    times = map(str, count())
    text, has_failed = checked(
        tmp_path,
        lambda: RecordedRun([write(n="1", at=next(times))], "passed"),
        lambda: RecordedRun([write("lost-reply", n="1", at=(at := next(times))), write(n="2", at=at)], "passed"),
    )
    assert has_failed
    assert "app.py:3: confirmed: a write is applied twice" in text


def test_a_value_that_varies_anyway_confirms_nothing(tmp_path):
    numbers = map(str, count(10))
    text, has_failed = checked(tmp_path, lambda: RecordedRun([write(n=next(numbers))], "passed"), twice)
    assert (has_failed, "app.py:3: possible" in text) == (False, True)


def test_a_rerun_that_is_stopped_before_its_fault_is_repeated(tmp_path):
    stalled = RecordedRun([], "stopped")
    controls, trials = iter((once(), stalled, once())), iter((stalled, twice()))
    assert "4 reruns: 1 confirmed" in checked(tmp_path, lambda: next(controls), lambda: next(trials))[0]
    assert "not exercised: its tests fail when they run again" in checked(tmp_path, once, lambda: stalled)[0]


def test_a_test_that_fails_afterwards_confirms_nothing(tmp_path):
    outcomes = iter(("passed", "assertion"))
    text, has_failed = checked(tmp_path, lambda: RecordedRun([write(n="1")], next(outcomes)), twice)
    assert (has_failed, "not exercised: its tests fail when they run again" in text) == (False, True)


@pytest.mark.parametrize(("mark", "encoding"), [(b"", "utf-8"), (codecs.BOM_UTF8, "utf-8"), (b"", "utf-16")])
def test_a_report_is_a_baseline_however_it_is_saved(tmp_path, mark, encoding):
    file = tmp_path / "known.json"
    assert checked(tmp_path, once, twice, report=file)[1]
    report = json.loads(file.read_text())
    report["findings"][0]["line"] += 10
    file.write_bytes(mark + json.dumps(report, indent=1).replace("\n", "\r\n").encode(encoding))
    text, has_failed = checked(tmp_path, once, twice, baseline=file)
    assert (has_failed, text.endswith("0 confirmed, 0 possible, 1 accepted.")) == (False, True)


@pytest.mark.parametrize("content", [b"", b"[]", b'{"findings": [{"kind": "other"}]}', b"\xff\xff", b"[" * 100_000])
def test_a_baseline_that_is_no_report_is_refused(tmp_path, content):
    (file := tmp_path / "known.json").write_bytes(content)
    with pytest.raises(ValueError, match="is not the JSON report of a check"):
        CheckSession(CheckOptions(tmp_path, baseline=file))


def test_a_report_never_replaces_a_source_file(tmp_path):
    with pytest.raises(ValueError, match="would replace the source file"):
        CheckSession(CheckOptions(tmp_path, report=tmp_path / "test_app.py"))


def test_a_long_backoff_between_the_attempts_of_a_batch_confirms_nothing(tmp_path):
    def batch(keys, fault=""):
        left = list(keys[1:]) if fault else []
        return Exchange(SITE, Origin(), "BatchWriteItem", "t", "", keys, list(keys), "batch", fault=fault, left=left)

    stopped = RecordedRun([batch("abc", "unprocessed"), batch("bc", "unprocessed")], "stopped")
    text, has_failed = checked(tmp_path, lambda: RecordedRun([batch("abc")], "passed"), lambda: stopped)
    assert (has_failed, "app.py:3: possible: the test does not end" in text) == (False, True)


@pytest.mark.parametrize(
    ("source", "is_accepted"),
    [
        ("\n# trizone: accept (a gap is harmless)\nadd()", True),
        ("\n\nadd(\n    1,  # trizone: accept conflict, lost-reply\n)", True),
        ("\nother()  # trizone: accept\nadd()\nother()  # trizone: accept", False),
        ("\n\nadd()  # trizone: accept lostreply", False),
    ],
)
def test_a_comment_accepts_only_its_own_call_and_kinds(tmp_path, source, is_accepted):
    (tmp_path / "app.py").write_text(source)
    text, has_failed = checked(tmp_path, once, twice)
    assert (has_failed, "unknown kind" in text) == (not is_accepted, "lostreply" in source)


def test_a_baseline_matches_from_another_folder(tmp_path):
    entry = {"kind": "lost-reply", "file": "src/app.py", "function": "charge", "operation": "UpdateItem"}
    (tmp_path / "known.json").write_text(json.dumps({"rules_version": 4, "findings": [entry]}))
    assert not checked(tmp_path / "src", once, twice, baseline=tmp_path / "known.json")[1]


def test_a_selection_that_matches_nothing_fails(tmp_path):
    assert checked(tmp_path, once, twice, only=("app.py:4",))[1]


@pytest.mark.parametrize("is_baseline", [False, True])
def test_an_interruption_writes_the_findings_so_far_but_never_over_the_baseline(tmp_path, is_baseline):
    def rerun(plan):
        if "slow" in plan:
            raise KeyboardInterrupt
        return {"test": twice() if plan["test"] else once()}

    (file := tmp_path / "report.json").write_text(older := '{"rules_version": 4, "findings": []}')
    session, other = CheckSession(CheckOptions(tmp_path, file, file if is_baseline else None)), once()
    other.exchanges[0].site = CallSite("other.py", 1)
    session.search.learn("test", once(), is_comparable=True)
    session.search.learn("slow", other, is_comparable=True)
    with pytest.raises(KeyboardInterrupt):
        session.run(Runner(rerun, 1, 3, 2), lambda *_: None)
    assert "1 confirmed" in "".join(session.finish(str)[0])
    assert (file.read_text() == older) == is_baseline
    report = json.loads((tmp_path / "report.partial.json" if is_baseline else file).read_text())
    assert (report["complete"], len(report["findings"])) == (False, 1)
    assert [each["reason"] for each in report["not_exercised"]] == ["the check was interrupted"]


def test_texts_from_the_application_cannot_steer_the_terminal(tmp_path):
    (tmp_path / "app.py").write_text("\n\ncharge('\x1b[2J')\n")
    failed = RecordedRun([write("lost-reply", n="\x1b[1m"), write(n="2")], "assertion", "\x1b[31m", "\x1b[32m")
    text, _ = checked(tmp_path, once, lambda: failed, only=("lost-reply@app.py",))
    assert ("\x1b" in text, text.count("\\x1b")) == (False, 4)
