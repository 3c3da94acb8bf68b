"""Everything at once, for `--minutes`. A failed run leaves its logs and `evidence.pickle` in its temporary folder."""

import asyncio
import pickle
import resource
import sys
from itertools import islice

import pytest

from tests.chaos.joined.comparisons import COMPARISONS, exercised
from tests.chaos.joined.evidence import Evidence
from tests.chaos.joined.memory import floors
from tests.chaos.joined.planted import missed_errors
from tests.chaos.joined.run import run

OVERTIME_S = 900
SHOWN_MAX = 5


@pytest.fixture
def many_files():
    """A burst has more connections than the usual limit of 1,024."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.soak(minutes=35)
@pytest.mark.slow
@pytest.mark.timeout(0)  # it depends on the option
@pytest.mark.skipif(sys.platform != "linux", reason="it reads the processes' memory from /proc")
@pytest.mark.usefixtures("many_files")
async def test_all_features_keep_their_promises_together(tmp_path, report, request):
    duration_s = 60 * request.config.getoption("--minutes", default=30)
    evidence, seed = Evidence(tmp_path / "data"), round(duration_s)
    report.say(f"joined: seed {seed}, in {tmp_path}")
    try:
        async with asyncio.timeout(duration_s + OVERTIME_S):
            await run(evidence, duration_s, seed)
    finally:
        (tmp_path / "evidence.pickle").write_bytes(pickle.dumps(evidence))

    violations = [f"{each.__name__}: {found}" for each in COMPARISONS for found in islice(each(evidence), SHOWN_MAX)]
    counts = {"seconds": round(evidence.ended - evidence.began), "faults": len(evidence.faults)} | exercised(evidence)
    report.say("joined: " + ", ".join(f"{what}: {count}" for what, count in counts.items()))
    measured = {"counts": counts, "memory_megabytes": floors(evidence), "faults": evidence.faults}
    report.write("joined", measured | {"violations": violations})
    assert not violations, "\n".join(violations)
    assert list(missed_errors(evidence)) == []
    report.say(f"joined: no violation, and all {len(COMPARISONS)} planted errors were found")
