"""Keeps build tools from replaying the results of an earlier run of the tests, or else names the option that does.

Most of these tools do not count the endpoint or the server's data among a test's inputs.
"""

import os
import re
import secrets
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from trizone.toolkit.local.aws_environment import extended
from trizone.toolkit.local.tox_settings import read_beginning


class RunnerCache(NamedTuple):
    """A cache of test results. A command with one of the `words`, or a project with one of the `files`, may use it."""

    name: str
    option: str
    """Turns the cache off."""
    words: tuple[str, ...]
    files: tuple[str, ...]
    text: str = ""
    """What a file must contain, if the cache is an extension that few projects have."""
    is_avoided: bool = False
    """Whether `uncached_variables` avoids it."""


_GRADLE: Final = RunnerCache(
    "Gradle",
    "--rerun-tasks",
    ("gradle", "gradlew"),
    ("build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"),
)
RUNNER_CACHES: Final = (
    RunnerCache("Go", "-count=1", ("go", "gotestsum"), ("go.mod", "go.work"), is_avoided=True),
    RunnerCache("Nx", "--skip-nx-cache", ("nx",), ("nx.json",), is_avoided=True),
    RunnerCache("Turborepo", "--force", ("turbo",), ("turbo.json", "turbo.jsonc"), is_avoided=True),
    _GRADLE,
    RunnerCache(
        "Bazel", "--nocache_test_results", ("bazel", "bazelisk"), ("MODULE.bazel", "WORKSPACE", "WORKSPACE.bazel")
    ),
    RunnerCache(
        "Maven's build cache",
        "-Dmaven.build.cache.enabled=false",
        ("mvn", "mvnw", "mvnd"),
        (".mvn/extensions.xml", "pom.xml"),
        text="maven-build-cache-extension",
    ),
    RunnerCache("moon", "MOON_CACHE=off", ("moon",), (".moon/workspace.yml",)),
    RunnerCache("Pants", "--test-force", ("pants",), ("pants.toml",)),
    RunnerCache("pytest-testmon", "--no-testmon", ("--testmon",), (".testmondata",)),
    RunnerCache("sbt", "testOnly", ("testQuick",), ("build.sbt",)),
)
"""docs/using/check-commands.md has the same table."""
NO_TURBO_CACHE: Final = "local:,remote:"
"""The value of TURBO_CACHE with which Turborepo neither reads nor writes a result."""
_LAUNCHERS: Final = ("env", "sh", "bash", "nice", "nohup", "time")
"""Programs that start their next word, with the remaining ones as its arguments."""
_GRADLE_SCRIPT: Final = """\
// Reading the endpoint makes it an input of the configuration cache, which may hold a task's variables.
System.getenv("AWS_ENDPOINT_URL_DYNAMODB")
allprojects {
    tasks.withType(AbstractTestTask).configureEach {
        outputs.upToDateWhen { false }
        outputs.doNotCacheIf("Trizone serves its requests") { true }
    }
}
"""


def uncached_variables(inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the variables with which one start of a command runs its tests anew.

    GODEBUG is an input of every Go test, and Go ignores the settings that it does not know. `-count=1` in GOFLAGS
    would hide the flags of `go env -w`, and break a Makefile's `GOFLAGS ?=` and `go build $(GOFLAGS)`.
    """
    variables = {"GODEBUG": extended(inherited.get("GODEBUG", ""), ",", f"trizonerun={secrets.token_hex(8)}")}
    variables["NX_SKIP_NX_CACHE"] = "true"
    return variables | ({"TURBO_CACHE": NO_TURBO_CACHE} if "TURBO_CACHE" in inherited else {"TURBO_FORCE": "true"})


def uncached_command(command: Sequence[str], folder: Path) -> list[str]:
    """Return the command, with a script in the folder that reruns the tests if it starts Gradle.

    No variable does that, and Gradle's own option would compile everything again.
    """
    position = _position_of_gradle(command)
    if position is None:
        return list(command)
    script = folder / "trizone.init.gradle"
    script.write_text(_GRADLE_SCRIPT)
    return [*command[: position + 1], "--init-script", str(script), *command[position + 1 :]]


def _position_of_gradle(command: Sequence[str]) -> int | None:
    """Return which word is Gradle's program. It is None if the command only mentions it, as `make gradle` does."""
    for position, word in enumerate(command):
        program = os.path.basename(word)
        if not re.match(r"\w+=", word) and program not in _LAUNCHERS:
            return position if program in _GRADLE.words else None
    return None


def active_caches(command: Sequence[str], *, also_of_project: bool) -> list[RunnerCache]:
    """Return the caches that Trizone cannot turn off, among the command's and perhaps the current folder's."""
    is_adapted = _position_of_gradle(command) is not None
    possible = possible_caches(command, also_of_project=also_of_project)
    return [each for each in possible if not each.is_avoided and not (each is _GRADLE and is_adapted)]


def possible_caches(command: Sequence[str], *, also_of_project: bool) -> list[RunnerCache]:
    """Return the caches that the command or its script names, and perhaps the current folder's, unless they are off."""
    words = _words(" ".join(command))
    scripts = [each for each in command if each.endswith(".sh")] + (["Makefile"] if "make" in words else [])
    all_words = words.union(*(_words(read_beginning(each) or "") for each in scripts))
    found = []
    for cache in RUNNER_CACHES:
        is_certain = not words.isdisjoint(cache.words) and not cache.text
        may_run = also_of_project or not all_words.isdisjoint(cache.words)
        if cache.option not in all_words and (is_certain or (may_run and _is_in_project(cache))):
            found.append(cache)
    return found


def _words(script: str) -> set[str]:
    return {os.path.basename(word) for word in re.split(r"""[\s;&|()@"']+""", script)}


def _is_in_project(cache: RunnerCache) -> bool:
    texts = (read_beginning(file) for file in cache.files)
    return any(text is not None and cache.text in text for text in texts)


def cache_advice(caches: Sequence[RunnerCache]) -> str:
    """Return a sentence with the option that turns each cache off."""
    names = " or ".join(each.name for each in caches)
    options = " or ".join(each.option for each in caches)
    return f"{names} may have replayed an earlier result; use {options} to run every test."
