"""Build tools run the tests anew under `trizone run`, or the user learns the option that makes them."""

from pathlib import Path

import pytest

from tests.support.sources import ROOT
from trizone.testing.server.runner_caches import (
    RUNNER_CACHES,
    active_caches,
    uncached_command,
    uncached_variables,
)


def test_each_start_has_other_inputs_for_go_and_keeps_the_users_settings():
    inherited = {"GODEBUG": "x509sha1=1", "GOFLAGS": "-count=3"}
    first, second = (inherited | uncached_variables(inherited) for _ in range(2))
    assert first["GODEBUG"] != second["GODEBUG"]
    assert first["GODEBUG"].startswith("x509sha1=1,")
    assert first["GOFLAGS"] == "-count=3"
    assert "GOFLAGS" not in uncached_variables({})  # it would hide the flags of `go env -w`


def test_turborepo_reads_no_cache_whatever_the_user_has_set():
    assert uncached_variables({})["TURBO_FORCE"] == "true"
    variables = uncached_variables({"TURBO_CACHE": "local:rw,remote:r"})
    assert (variables["TURBO_CACHE"], "TURBO_FORCE" in variables) == ("local:,remote:", False)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (["gradle"], ["test"]),
        (["/my projects/gradlew"], ["test", "--tests", "Shop"]),
        (["env", "CI=a/b", "sh", "./gradlew"], ["check"]),
    ],
)
def test_gradle_gets_a_script_that_reruns_its_tests(tmp_path, before, after):
    command = uncached_command([*before, *after], tmp_path)
    script = command[len(before) + 1]
    assert command == [*before, "--init-script", script, *after]
    assert "upToDateWhen" in Path(script).read_text()


@pytest.mark.parametrize("command", [["make", "gradle"], ["sh", "-c", "cd shop && ./gradlew"], ["env"]])
def test_a_command_that_only_mentions_gradle_stays(tmp_path, command):
    assert uncached_command(command, tmp_path) == command


EXTENSION = {".mvn/extensions.xml": "<artifactId>maven-build-cache-extension</artifactId>"}
CASES = [  # The command, the project's files, whether it has sent requests, and the options to name.
    (["bazel", "test", "//..."], {}, True, ["--nocache_test_results"]),
    (["bazel", "test", "--nocache_test_results", "//..."], {}, True, []),
    (["sh", "-c", "cd shop&&./gradlew test"], {}, True, ["--rerun-tasks"]),
    (["./gradlew", "test"], {"build.gradle": ""}, False, []),
    (["make", "test"], {"build.gradle.kts": ""}, False, ["--rerun-tasks"]),
    (["make", "test"], {"build.gradle.kts": ""}, True, []),
    (["make", "test"], {"build.gradle": "", "Makefile": "test:\n\t@./gradlew test"}, True, ["--rerun-tasks"]),
    (["./ci.sh"], {"build.gradle": "", "ci.sh": "gradle test --rerun-tasks  # to the moon"}, False, []),
    (["mvn", "test"], {"pom.xml": "<project/>"}, False, []),
    (["./mvnw", "test"], EXTENSION, True, ["-Dmaven.build.cache.enabled=false"]),
    (["pytest", "--testmon"], {}, True, ["--no-testmon"]),
    (["sbt", "shop/testQuick"], {}, True, ["testOnly"]),
    (["go", "test", "./..."], {"go.mod": ""}, False, []),
]


@pytest.mark.parametrize(("command", "files", "has_requests", "options"), CASES)
def test_a_cache_that_stays_on_is_named(tmp_path, monkeypatch, command, files, has_requests, options):
    monkeypatch.chdir(tmp_path)
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    assert [each.option for each in active_caches(command, also_of_project=not has_requests)] == options


def test_the_manual_lists_every_cache():
    rows = (ROOT / "docs/using/check-commands.md").read_text().splitlines()
    for cache in RUNNER_CACHES:
        assert any(row.startswith(f"| {cache.name} |") and f"`{cache.option}`" in row for row in rows), cache.name
