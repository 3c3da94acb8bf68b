"""Which line a report names, what accepts or selects that line, and how the findings are ordered and exported."""

import json
import re

import pytest

from trizone.testing.check import rule_versions
from trizone.testing.check.model import CallSite, Exchange, Origin, RecordedRun, SourceLine
from trizone.testing.check.project_modules import PYTHON_SUFFIXES, ProjectModules
from trizone.testing.check.search import Runner
from trizone.testing.check.session import CheckOptions, CheckSession

COPY = ".aws-sam/build/Shop/app.py"
WRAPPER = SourceLine("db.py", 1, "update")


def run_of(stack, behaviour, is_disturbed):
    """One write with this stack. After a lost reply, its retry "doubles", "fails" or "is safe"."""
    origin = Origin("", *stack[0], callers=tuple(stack[1:]), forwarders=stack.count(WRAPPER))

    def write(**reply):
        site = CallSite(*stack[0], operation="UpdateItem")
        return Exchange(site, origin, "UpdateItem", "t", "ADD n :n", "digest", ["t/a/"], writes=True, **reply)

    first = write(fault="lost-reply" if is_disturbed else "", after={"t/a/": {"n": "1"}})
    if not is_disturbed or behaviour == "is safe":
        return RecordedRun([first], "passed")
    if behaviour == "fails":
        return RecordedRun([first, write(error="ConditionalCheckFailed", is_condition_failed=True)], "error")
    return RecordedRun([first, write(after={"t/a/": {"n": "[2](x) {0}"}})], "passed")


def checked(folder, *programs, **options):
    """Check one test for each pair of a stack and a behaviour. Return the JSON report, with the text added."""
    session = CheckSession(CheckOptions(folder, folder / "report.json", **options))
    modules = ProjectModules(folder, PYTHON_SUFFIXES, lambda file: file.startswith("test_"))
    session.name_left_out(modules.excluded)
    for number, program in enumerate(programs):
        session.search.learn(str(number), run_of(*program, False), is_comparable=True)
    runner = Runner(lambda plan: {test: run_of(*programs[int(test)], plan[test]) for test in plan}, 1, 3, 2)
    session.run(runner, lambda *_: None)
    lines, has_failed = session.finish(lambda _: "again")
    return json.loads((folder / "report.json").read_text()) | {"text": "\n".join(lines), "failed": has_failed}


def at(line, behaviour="doubles", file="app.py", function="", through=()):
    return [*through, SourceLine(file, line, function)], behaviour


def places(report, name="findings"):
    return [f"{each['file']}:{each['line']}" for each in report[name]]


def save(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return file


def baseline_of(folder, file, line, function=None):
    """A baseline with one entry and no fingerprint, as when the source cannot be read."""
    entry = {"kind": "lost-reply", "file": file, "line": line, "function": function, "operation": "UpdateItem"}
    return save(folder / "known.json", json.dumps({"rules_version": 4, "findings": [entry]}))


def test_an_entry_accepts_its_own_site_wherever_that_moves(tmp_path):
    save(tmp_path / "app.py", "add('old')\n")
    known = save(tmp_path / "known.json", json.dumps(checked(tmp_path, at(1))))
    save(tmp_path / "app.py", 'add("new")\nadd(\n    "old",\n)\n')
    assert places(checked(tmp_path, at(1), at(2), baseline=known)) == ["app.py:1"]
    assert places(checked(tmp_path, at(1), baseline=known)) == ["app.py:1"]


def test_an_entry_accepts_only_one_of_two_equal_lines(tmp_path):
    save(tmp_path / "app.py", "add()\nadd()\n")
    known = save(tmp_path / "known.json", json.dumps(checked(tmp_path, at(1))))
    assert places(checked(tmp_path, at(1), at(2), baseline=known)) == ["app.py:2"]


def test_an_entry_follows_an_edit_of_its_call_in_a_named_function(tmp_path):
    save(tmp_path / "app.py", "add(1)\n")
    known = save(tmp_path / "known.json", json.dumps(checked(tmp_path, at(1, function="charge"))))
    save(tmp_path / "app.py", "add(2)\n")
    assert places(checked(tmp_path, at(1, function="charge"), baseline=known), "accepted") == ["app.py:1"]


def test_accepting_a_lines_own_request_hides_nothing_in_the_functions_that_it_calls(tmp_path):
    own = at(1, function="handle")
    inner = at(1, function="handle", through=[SourceLine("inner.py", 7, "charge")])
    save(tmp_path / "app.py", "add(charge())  # trizone: accept\n")
    report = checked(tmp_path, own, inner)
    assert places(report) == ["inner.py:7"]
    assert places(checked(tmp_path, own, inner, only=("app.py:1",))) == []
    known = save(tmp_path / "known.json", json.dumps(report | {"findings": []}))
    save(tmp_path / "app.py", "charge()\n")
    assert places(checked(tmp_path, inner, baseline=known)) == ["inner.py:7"]


def test_an_entry_without_text_accepts_one_finding_even_if_correct_code_has_taken_its_line(tmp_path):
    report = checked(tmp_path, at(3, "is safe"), at(5), at(9), baseline=baseline_of(tmp_path, "app.py", 3))
    assert (places(report, "accepted"), places(report)) == (["app.py:5"], ["app.py:9"])


def test_naming_a_wrapper_covers_all_its_callers(tmp_path):
    programs = at(1, through=[WRAPPER]), at(2, through=[WRAPPER]), at(3)
    for name in ("db.py", "lost-reply@db.py:1"):
        assert places(checked(tmp_path, *programs, only=(name,))) == ["app.py:1", "app.py:2"]
    assert places(checked(tmp_path, *programs, only=("app.py:2",))) == ["app.py:2"]
    save(tmp_path / "db.py", "send()\n")
    renewed = checked(tmp_path, *programs, baseline=baseline_of(tmp_path, *WRAPPER))
    assert places(renewed) == ["app.py:3"]
    assert places(checked(tmp_path, *programs, baseline=save(tmp_path / "new.json", json.dumps(renewed)))) == []
    save(tmp_path / "db.py", "send()  # trizone: accept\n")
    assert places(checked(tmp_path, *programs)) == ["app.py:3"]


def test_a_builds_copy_is_reported_as_its_source_and_either_can_be_named(tmp_path):
    save(tmp_path / COPY, "add(1)\nadd(2)\nadd(3)  # trizone: accept\n")
    save(tmp_path / "shop/app.py", "# trizone: accept\nadd(1)\nadd(2)\nadd(3)\n")
    save(tmp_path / "other/app.py", "other()\n")
    programs = [at(line, file=COPY) for line in (1, 2, 3)]
    for only in ((), (f"{COPY}:2",), ("shop/app.py:3",)):
        assert places(checked(tmp_path, *programs, only=only)) == ["shop/app.py:3"]
    assert places(checked(tmp_path, programs[1], baseline=baseline_of(tmp_path, COPY, 2))) == []
    save(tmp_path / "shop/app.py", "changed()\n")
    assert places(checked(tmp_path, programs[1])) == [f"{COPY}:2"]


def test_wrong_data_comes_first_and_needless_errors_share_one_entry(tmp_path):
    report = checked(tmp_path, at(1, "fails"), at(2, "fails"), at(3))
    assert [each["harm"] for each in report["findings"]] == ["data", "needless-error", "needless-error"]
    headings = [line.partition(": confirmed")[0] for line in report["text"].splitlines() if ": confirmed" in line]
    assert headings == ["app.py:3", "2 sites"]


def test_sarif_has_paths_from_the_repositorys_top_and_no_markup_from_the_application(tmp_path):
    (tmp_path / ".git").mkdir()
    (folder := tmp_path / "my shop").mkdir()
    checked(folder, at(1, "fails"), at(2, through=[WRAPPER]), sarif=folder / "out.sarif")
    wrong, needless = json.loads((folder / "out.sarif").read_text())["runs"][0]["results"]
    assert (wrong["level"], needless["level"]) == ("error", "warning")
    place = {"artifactLocation": {"uri": "my%20shop/app.py"}, "region": {"startLine": 2}}
    assert wrong["locations"] == [{"physicalLocation": place}]
    assert r"\[2\](x) {{0}}" in wrong["message"]["text"]
    frames, steps = wrong["stacks"][0]["frames"], wrong["codeFlows"][0]["threadFlows"][0]["locations"]
    inward, outward = ([each["location"]["physicalLocation"] for each in path] for path in (steps, frames))
    assert outward != inward == outward[::-1]


@pytest.mark.parametrize("name", ["report.json", "test_app.py", "missing/out.sarif"])
def test_a_sarif_file_replaces_nothing_else(tmp_path, name):
    with pytest.raises(ValueError, match=name):
        checked(tmp_path, sarif=tmp_path / name)


def upgrade(monkeypatch):
    """Add the rule of a later release, which alone finds the writes that are applied twice."""
    version = rule_versions.RULES_VERSION + 1
    rule = rule_versions.AddedRule(version, lambda finding: not finding.verdict.is_needless_error)
    monkeypatch.setattr(rule_versions, "ADDED_RULES", (*rule_versions.ADDED_RULES, rule))
    for module in ("baseline", "report"):
        monkeypatch.setattr(f"trizone.testing.check.{module}.RULES_VERSION", version)


@pytest.mark.parametrize("through", [(), [WRAPPER]])
@pytest.mark.parametrize(
    ("source", "behaviours", "deferred"),
    [
        pytest.param("add(1)", {1: "doubles"}, [True], id="unchanged"),
        pytest.param("\n\nadd( 1 )", {3: "doubles"}, [True], id="moved"),
        pytest.param("add(2)", {1: "doubles"}, [False], id="edited"),
        pytest.param("add(2)\nadd(1)", {1: "doubles", 2: "doubles"}, [False, True], id="new"),
        pytest.param("add(1)\nadd(1)", {1: "is safe", 2: "doubles"}, [False], id="copied"),
        pytest.param("add(1)", {1: "fails"}, [False], id="found by an old rule"),
    ],
)
def test_a_new_rule_is_deferred_only_at_known_sites(tmp_path, monkeypatch, source, behaviours, deferred, through):
    save(tmp_path / "app.py", "add(1)")
    before = checked(tmp_path, at(1, "is safe", function="pay", through=through))
    known = save(tmp_path / "known.json", json.dumps(before))
    upgrade(monkeypatch)
    save(tmp_path / "app.py", source)
    report = checked(
        tmp_path, *(at(*each, function="pay", through=through) for each in behaviours.items()), baseline=known
    )
    assert ([each["deferred"] for each in report["findings"]], report["failed"]) == (deferred, not all(deferred))


def test_a_deferred_finding_is_a_warning_until_the_baseline_is_renewed(tmp_path, monkeypatch):
    save(tmp_path / "app.py", "add(1)\nadd(2)")
    known = tmp_path / "report.json"
    checked(tmp_path, at(1, "is safe"), at(2, "is safe"))
    upgrade(monkeypatch)
    report = checked(tmp_path, at(1), at(2, "is safe"), baseline=known, sarif=tmp_path / "sarif")
    assert "do not change the exit code:\n  app.py:1 [lost-reply]" in report["text"]
    assert json.loads((tmp_path / "sarif").read_text())["runs"][0]["results"][0]["level"] == "warning"
    report = checked(tmp_path, at(1), at(2), baseline=known)
    assert (places(report, "accepted"), places(report), report["failed"]) == (["app.py:1"], ["app.py:2"], True)


def test_the_summary_names_every_excluded_module(tmp_path):
    names = [f"seed_{number:02}.py" for number in range(30)]
    for name in (*names, "test_it.py"):
        save(tmp_path / name, "# trizone: test code")
    assert re.findall(r"\w+\.py\b(?!:)", checked(tmp_path, at(1, "is safe"))["text"]) == names


@pytest.mark.parametrize(
    ("members", "problem"),
    [
        ({}, "is from before release 0.7.0"),
        ({"rules_version": 3}, "is from before release 0.7.0"),
        ({"rules_version": 4, "sites": [{"file": "a.py", "line": 7, "rules_version": 3}]}, "0.7.0: a.py:7"),
    ],
)
def test_a_baseline_or_site_of_older_rules_is_refused(tmp_path, members, problem):
    known = save(tmp_path / "known.json", json.dumps({"findings": []} | members))
    with pytest.raises(ValueError, match=f"{problem}. Renew it"):
        checked(tmp_path, baseline=known)


def test_malformed_sites_are_skipped(tmp_path):
    report = {"rules_version": 4, "findings": [], "not_exercised": ["malformed", {"file": []}]}
    assert checked(tmp_path, at(1), baseline=save(tmp_path / "known.json", json.dumps(report)))["failed"]


@pytest.mark.parametrize("version", ["2", 0, True, None])
def test_a_wrong_version_of_the_rules_is_refused(tmp_path, version):
    known = save(tmp_path / "known.json", json.dumps({"findings": [], "rules_version": version}))
    with pytest.raises(ValueError, match="its rules_version is not"):
        checked(tmp_path, baseline=known)


def renewed(folder, *programs):
    """Check with the last report as both the baseline and the report."""
    return checked(folder, *programs, baseline=folder / "report.json")


PAY = at(2, function="pay")
REFUND = at(4, function="refund")
SHOP = "def pay():\n    update_item(1)\ndef refund():\n    update_item(2)\n"


def test_a_partial_run_keeps_the_baselines_other_entries(tmp_path):
    save(tmp_path / "app.py", SHOP)
    checked(tmp_path, PAY, REFUND)
    for programs in ([PAY], [REFUND], [], [PAY, REFUND]):
        report = renewed(tmp_path, *programs)
        assert sorted(places(report, "accepted")) == sorted(places(report, "sites")) == ["app.py:2", "app.py:4"]
        assert (report["failed"], "The baseline keeps" in report["text"]) == (False, len(programs) < 2)


@pytest.mark.parametrize(
    ("source", "is_kept"),
    [
        pytest.param(SHOP.replace("def refund", "\ndef refund"), True, id="moved"),
        pytest.param(SHOP.replace("(2)", "(3)"), True, id="edited"),
        pytest.param(SHOP.partition("def refund")[0], False, id="removed"),
    ],
)
def test_an_entry_that_is_not_reached_stays_while_its_call_does(tmp_path, source, is_kept):
    save(tmp_path / "app.py", SHOP)
    checked(tmp_path, PAY, REFUND)
    save(tmp_path / "app.py", source)
    report = renewed(tmp_path, PAY)
    assert ("app.py:4" in places(report, "accepted"), "app.py:4" in places(report, "sites")) == (is_kept, is_kept)


@pytest.mark.parametrize(("source", "entries"), [("add()\nadd()\n", 2), ("add()\n", 1)])
def test_a_partial_run_keeps_the_entry_of_an_equal_line(tmp_path, source, entries):
    save(tmp_path / "app.py", "add()\nadd()\n")
    checked(tmp_path, at(1), at(2))
    save(tmp_path / "app.py", source)
    report = renewed(tmp_path, at(1))
    assert places(report, "accepted") == places(report, "sites") == ["app.py:1", "app.py:2"][:entries]


def test_a_site_that_is_not_reached_keeps_its_version_of_the_rules(tmp_path, monkeypatch):
    save(tmp_path / "app.py", "add(1)\nadd(2)")
    checked(tmp_path, at(1, "is safe"), at(2, "is safe"))
    upgrade(monkeypatch)
    renewed(tmp_path, at(1, "is safe"))
    assert [each["deferred"] for each in renewed(tmp_path, at(1), at(2))["findings"]] == [False, True]
