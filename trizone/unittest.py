"""Runs `python -m unittest` with all DynamoDB calls sent to a temporary Trizone.

Run it as `python -m trizone.unittest`. See docs/using/existing-tests.md.
"""

import argparse
import atexit
import os
import sys
import unittest
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from trizone.testing.redirect.run import OFF, SuiteRun, finish

__all__ = ["main"]


def main() -> None:
    """Run the tests that the command line names, and exit as unittest does.

    It takes unittest's arguments, and five more. `--trizone-reset` deletes the tables of each test when it ends.
    `--trizone-seed FOLDER` also loads that folder's files for each test. `--trizone-lenient` repairs the table
    definitions that only moto accepts. `--trizone-ci` fails a run without requests. `--trizone-keep-credentials` lets
    the tests use the user's AWS keys and profiles.

    Raises:
        SystemExit: Always, with unittest's exit code, or with a message if the seed cannot be used.
    """
    parser = argparse.ArgumentParser("python -m trizone.unittest", add_help=False, allow_abbrev=False)
    parser.add_argument("--trizone-reset", action="store_true", help="delete the tables of each test when it ends")
    parser.add_argument("--trizone-seed", metavar="FOLDER", type=os.path.abspath, help="load its files for each test")
    parser.add_argument("--trizone-lenient", action="store_true", help="repair tables that only moto accepts")
    parser.add_argument("--trizone-ci", action="store_true", help="fail if no request arrives")
    parser.add_argument("--trizone-keep-credentials", action="store_true", help="let the tests use your AWS keys")
    options, others = parser.parse_known_args()
    if {"-h", "--help"}.intersection(others):
        parser.exit(message=f"{parser.format_help()}\nAll other arguments are those of python -m unittest.\n")
    run = SuiteRun(
        lenient=options.trizone_lenient, for_ci=options.trizone_ci, keep_credentials=options.trizone_keep_credentials
    )
    atexit.register(finish, run)
    try:
        run.tables.use_seed(options.trizone_seed or "")
    except ValueError as error:
        atexit.unregister(finish)
        run.close()
        sys.exit(str(error))
    runner = _runner(run, resets=bool(options.trizone_reset or options.trizone_seed))
    try:
        unittest.main(module=None, argv=[parser.prog, *others], testRunner=runner)
    except SystemExit as ending:
        run.has_failed = bool(ending.code)
        if run.for_ci and not ending.code and not run.requests():
            sys.exit(1)
        raise


def _runner(run: SuiteRun, *, resets: bool) -> type[unittest.TextTestRunner]:
    """Return a runner class that ends each test's faults, and adds its last requests to a failure's report.

    With `resets`, it also deletes the tables that a test has created.
    """
    current_test = ExitStack()  # the clean-ups of the running test

    class Result(unittest.TextTestResult):
        def startTestRun(self) -> None:  # noqa: N802
            run.set_endpoint_variables()

        def startTest(self, test: unittest.TestCase) -> None:  # noqa: N802
            run.take_latest()  # discard the requests from before this test
            if resets:
                current_test.enter_context(run.tables.temporary_tables())
            current_test.callback(run.end_faults, test.id())
            method = getattr(test, test._testMethodName, None)
            current_test.callback(
                run.leave_to_mock, run.leave_to_mock(any(hasattr(each, OFF) for each in (test, method)))
            )
            super().startTest(test)

        def stopTest(self, test: unittest.TestCase) -> None:  # noqa: N802
            super().stopTest(test)
            current_test.close()

        def _exc_info_to_string(self, error: Any, test: unittest.TestCase) -> str:
            text: str = super()._exc_info_to_string(error, test)  # type: ignore[misc]
            return f"{text}\nLast requests to Trizone:\n{latest}\n" if (latest := run.take_latest()) else text

    class Runner(unittest.TextTestRunner):
        resultclass: Any = Result

    def on_side_of(test_class: Any, original: Callable[..., None], *arguments: Any) -> None:
        before = run.leave_to_mock(hasattr(test_class, OFF))
        try:
            original(*arguments)
        finally:
            run.leave_to_mock(before)

    def set_up_class(original: Callable[..., None], suite: object, test: object, result: Any) -> None:
        on_side_of(type(test), original, suite, test, result)

    def tear_down_class(original: Callable[..., None], suite: object, test: object, result: Any) -> None:
        on_side_of(getattr(result, "_previousTestClass", None), original, suite, test, result)

    run.patches.wrap("unittest.suite", "TestSuite._handleClassSetUp", set_up_class)
    run.patches.wrap("unittest.suite", "TestSuite._tearDownPreviousClass", tear_down_class)
    return Runner


if __name__ == "__main__":
    main()
