"""A rerun's failed tests are found in Go's output and in JUnit XML, whatever else lies around."""

import io
import json
import os

import pytest

from trizone.testing.check.command import failed_tests as module
from trizone.testing.check.command.failed_tests import failed_tests, failure_text

GO_OUTPUTS = {  # As Go 1.26 prints them, without most frames.
    "plain": (
        "--- FAIL: TestList (0.00s)\n    --- FAIL: TestList/later_pages (0.00s)\n        a_test.go:7: noise\n"
        "        a_test.go:8: got 1 of 4\nFAIL\nFAIL\texample.com/shop\t0.007s\n",
        ("TestList/later_pages", "a_test.go:8: got 1 of 4"),
    ),
    "verbose": (
        "=== RUN   TestA\n=== PAUSE TestA\n=== RUN   TestB\n=== CONT  TestA\n    a_test.go:7: got 1 of 4\n"
        "=== NAME  TestB\n    a_test.go:9: noise\n--- PASS: TestB (0.00s)\n--- FAIL: TestA (0.00s)\n",
        ("TestA", "a_test.go:7: got 1 of 4"),
    ),
    "panic": (
        "--- FAIL: TestList (0.00s)\npanic: no items [recovered, repanicked]\n\ngoroutine 21 [running]:\n",
        ("TestList", "panic: no items"),
    ),
    "panic of a goroutine": (
        "panic: no items\n\ngoroutine 23 [running]:\nexample.com/shop.list()\n\tshop.go:9 +0x25\n"
        "created by example.com/shop.TestWorker in goroutine 22\n",
        ("TestWorker", "panic: no items"),
    ),
    "timeout": (
        "panic: test timed out after 2s\n\trunning tests:\n\t\tTestWorker (2s)\n",
        ("TestWorker", "panic: test timed out after 2s"),
    ),
    "exit": ("=== RUN   TestWorker\nbye\nFAIL\texample.com/shop\t0.007s\n", ("TestWorker", "")),
    "gotestsum": (
        "=== \x1b[31mFAIL\x1b[0m: shop TestList (0.00s)\n    a_test.go:7: got 1 of 4\n",
        ("TestList", "a_test.go:7: got 1 of 4"),
    ),
}


def as_json(text):
    return "".join(f"{json.dumps({'Action': 'output', 'Output': line})}\n" for line in text.splitlines(keepends=True))


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize("case", GO_OUTPUTS)
def test_gos_output_names_the_test(case, form):
    text, expected = GO_OUTPUTS[case]
    noise = b"\xff{[" * 100_000 + b"\n" + b'{"Action": ' + b"[" * 10_000 + b"\n"
    assert failed_tests(io.BytesIO(noise + form(text).encode()), [], [], 0) == [expected]


def report(name="credits", problem='<failure message="expected 1&#10;but was 2">trace</failure>', before=""):
    cases = (
        f'<testcase classname="Shop" name="fine"/>{before}<testcase classname="Shop" name="{name}">{problem}</testcase>'
    )
    return f"<testsuites><testsuite>{cases}</testsuite></testsuites>"


def found_in(folder, words=(), since_ns=0):
    return failed_tests(io.BytesIO(), [folder], words, since_ns)


def test_only_the_reports_of_this_rerun_count(tmp_path):
    (reports := tmp_path / "project/shop/target/failsafe-reports").mkdir(parents=True)
    (reports / "TEST-Old.xml").write_text(report("old"))
    os.utime(reports / "TEST-Old.xml", (1, 1))
    (reports / "TEST-Shop.xml").write_text(report())
    (outside := tmp_path / "outside.xml").write_text(report("crashes", '<error type="NullPointerException"/>'))
    tests = found_in(tmp_path / "project", [f"--junitfile={outside}"], since_ns=2 * 10**9)
    assert tests == [("Shop.crashes", "NullPointerException"), ("Shop.credits", "expected 1")]
    assert failure_text(tests) == "Shop.crashes (and 1 more): NullPointerException"


USELESS = {
    "skipped or flaky": report(problem="<skipped/><flakyFailure/>"),
    "no report": f"<project>{report()}</project>",
    "entities": f'<!DOCTYPE a [<!ENTITY a SYSTEM "secret">]>{report("&a;")}',
    "unknown encoding": f'<?xml version="1.0" encoding="none"?>{report()}',
    "empty": "",
    "too many elements": report(before="<a/>" * 200),
    "too large": report(before=" " * (3 << 20)),
}


@pytest.mark.parametrize("case", USELESS)
def test_a_useless_or_hostile_file_names_no_test(tmp_path, monkeypatch, case):
    monkeypatch.setattr(module, "ELEMENTS_MAX", 100)
    monkeypatch.setattr(module, "FILE_BYTES_MAX", 2 << 20)
    (tmp_path / "a.xml").write_text(USELESS[case])
    os.mkfifo(tmp_path / "pipe.xml")
    (tmp_path / "loop").symlink_to(".")
    assert found_in(tmp_path) == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_report_counts_as_far_as_it_was_written(tmp_path, encoding):
    (tmp_path / "a.xml").write_text(report("größe" + "x" * 1_000).partition("trace")[0], encoding=encoding)
    assert [each.name for each in found_in(tmp_path)] == [f"Shop.größe{'x' * 1_000}"[: module.TEXT_MAX]]
