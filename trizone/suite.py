"""Gives tests control of the server behind `pytest --trizone` and `python -m trizone.unittest`.

Those runners send all DynamoDB calls of an unchanged test suite to a temporary Trizone. `install` does the same for
other runners. See docs/using/existing-tests.md.
"""

from __future__ import annotations

import atexit
import os
from typing import TYPE_CHECKING, Any, TypeVar

from trizone.testing.redirect.redirect import refuse_late_calls
from trizone.testing.redirect.run import OFF, SuiteRun, finish
from trizone.toolkit.local.aws_environment import region_in

if TYPE_CHECKING:
    from trizone.faults import Faults

__all__ = ["SuiteServer", "install", "off", "server"]
_Test = TypeVar("_Test")


class SuiteServer:
    """A test's handle on the server. Get it from `server()`, or from the fixture `trizone_server`.

    Args:
        run: The current test run, which `server()` supplies.
    """

    def __init__(self, run: SuiteRun) -> None:
        self._run = run

    @property
    def endpoint(self) -> str:
        """The server's URL, http://127.0.0.1:PORT, for clients other than botocore."""
        return self._run.process.endpoint

    @property
    def faults(self) -> Faults:
        """The client that injects faults. They end with the test.

        A fault is set in the region of the table that it names, or else in that of the latest request.
        """
        return self.faults_in("")

    def faults_in(self, region: str) -> Faults:
        """Return a client that injects faults into one region.

        Args:
            region: The region's name, such as "us-east-1".
        """
        from trizone.testing.redirect.regional_faults import RegionalFaults

        return RegionalFaults(self._run, region)

    def client(self, service: str = "dynamodb", *, region: str | None = None, config: Any = None) -> Any:
        """Return a new boto3 client of the server.

        Args:
            service: boto3's name of the service, such as "dynamodbstreams".
            region: The client's region. The default is that of the environment.
            config: A `botocore.config.Config` for the client.

        Raises:
            ImportError: boto3 is not installed.
        """
        import boto3

        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
        return boto3.client(service, region or region_in(os.environ), endpoint_url=self.endpoint, config=config, **keys)

    def advance_clock(self, seconds: float) -> float:
        """Move the time of all regions forward, and return it in seconds since the epoch.

        This works as `Cluster.advance_clock` does. Items expire only in this call.

        Args:
            seconds: How far to move the clock: only forward, and by at most 50 years in all.

        Raises:
            ValueError: `seconds` is not such a number, or the server refuses the call.
            RuntimeError: The server's process has ended.
        """
        if type(seconds) not in (int, float) or not abs(seconds) < 2**63:
            raise ValueError(f"The clock advances by a number of seconds, not by {seconds!r}.")
        return float(self._run.process.call("advance_clock", seconds=seconds))

    def reset(self) -> None:
        """Start over with the real time, without faults, and with only the seed's tables.

        Raises:
            ValueError: The server refuses the reset.
            RuntimeError: The server's process has ended.
        """
        self._run.end_faults("a test that reset the server")
        self._run.tables.reset()


def server() -> SuiteServer:
    """Return the server of this test run.

    Raises:
        RuntimeError: The tests run without `pytest --trizone`, `python -m trizone.unittest` or `install()`.
    """
    if SuiteRun.current is None:
        raise RuntimeError("This needs pytest --trizone, python -m trizone.unittest or trizone.suite.install().")
    return SuiteServer(SuiteRun.current)


def off(test: _Test) -> _Test:
    """Leave a test's DynamoDB calls to its mock, as pytest's marker `trizone_off` does, and return the test.

    Both pytest and `python -m trizone.unittest` follow this decorator. A call that would reach AWS fails.

    Args:
        test: A test function, method or class.
    """
    setattr(test, OFF, True)
    return test


def install(*, strict: bool = True, lenient: bool = False, keep_credentials: bool = False) -> SuiteServer:
    """Send all DynamoDB calls of this process to Trizone until it exits, and return the server.

    This is for test runners other than pytest and unittest. Calling it again returns the same server.

    Args:
        strict: False means the same as `lenient=True`.
        lenient: Whether to repair the table definitions that only moto accepts, as `--trizone-lenient` does.
        keep_credentials: Whether this process and its children keep the user's AWS keys and profiles.
    """
    if SuiteRun.current is None:
        atexit.register(refuse_late_calls)  # it runs after `finish`
        atexit.register(finish, run := SuiteRun(lenient=lenient or not strict, keep_credentials=keep_credentials))
        run.set_endpoint_variables()
    return server()
