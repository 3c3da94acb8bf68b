"""Builds projects in Java and Go outside of the repository, and says how their programs are started."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, SCRIPTS

JVM_OPTIONS = ("-Xmx512m", "-XX:TieredStopAtLevel=1")
"""A small heap and the quick compiler, since clusters run on the same cores."""

MAVEN = ("mvn", "--batch-mode", "--quiet")
_REMEDIES = {
    "javac": "Java 17 or later is not installed (Debian: default-jdk-headless)",
    "mvn": "Maven is not installed (Debian: maven)",
    "go": "Go is not installed (conda-forge: go)",
}


def require(*programs: str) -> None:
    """Skip the test, with the remedy, unless these programs are installed."""
    for program in programs:
        if shutil.which(program) is None:
            pytest.skip(_REMEDIES[program])


def environment(key: str = "any", secret: str = "any", **more: str) -> dict[str, str]:
    """Return the variables for a client, which then knows nothing of the user's AWS account and asks no metadata."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    aws = {
        "AWS_ACCESS_KEY_ID": key,
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_JAVA_V1_DISABLE_DEPRECATION_ANNOUNCEMENT": "true",
    }
    return kept | aws | {"MAVEN_OPTS": " ".join(JVM_OPTIONS)} | more


def java_project() -> Path:
    """Return the folder in which tests/clients/java is built."""
    require("javac", "mvn")
    return _built("java", [*MAVEN, "test-compile", "dependency:copy-dependencies"])


def java(main: str, *arguments: str) -> list[str]:
    """Return the command that runs a class of the Java project."""
    target = java_project() / "target"
    return ["java", *JVM_OPTIONS, "-cp", f"{target}/classes{os.pathsep}{target}/dependency/*", main, *arguments]


def trust_store(authority: Path) -> dict[str, str]:
    """Put the authority into a new trust store beside it, and return the variable that makes Java use that."""
    store, password = authority.with_name("trust.p12"), "changeit"
    words = ["-importcert", "-noprompt", "-file", str(authority), "-keystore", str(store), "-storepass", password]
    subprocess.run(["keytool", *words], check=True, capture_output=True)
    return {"JAVA_TOOL_OPTIONS": f"-Djavax.net.ssl.trustStore={store} -Djavax.net.ssl.trustStorePassword={password}"}


def _built(name: str, build: list[str]) -> Path:
    """Copy a project and run `build` in it, unless that was done with the same files."""
    source, folder = SCRIPTS / name, HOME / name
    wanted = repr([build, [(path.name, path.read_text()) for path in sorted(source.rglob("*")) if path.is_file()]])
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / f"{name}.lock").open("w") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        ready = folder / "ready"
        if not ready.exists() or ready.read_text() != wanted:
            shutil.rmtree(folder, ignore_errors=True)
            shutil.copytree(source, folder)
            subprocess.run(build, cwd=folder, env=environment(), timeout=INSTALL_SECONDS_MAX, check=True)
            ready.write_text(wanted)
    return folder
