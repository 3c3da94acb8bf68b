"""Builds the projects in java/ and go/ outside of the repository, together with the examples of the manual."""

import fcntl
import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.clients.environments import HOME, INSTALL_SECONDS_MAX, SCRIPTS
from tests.support.doc_commands import blocks, page
from tests.support.programs import require

CLIENTS_PAGE, RECIPES_PAGE = "docs/using/clients.md", "docs/using/recipes-java-go.md"
_JVM_OPTIONS = "-Xmx512m -XX:TieredStopAtLevel=1"  # a small heap and the quick compiler: clusters share the cores


def environment(key: str = "any", secret: str = "any", **more: str) -> dict[str, str]:
    """Return the variables for a client, which then knows nothing of the user's AWS account and asks no metadata."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    aws = {
        "AWS_ACCESS_KEY_ID": key,
        "AWS_SECRET_ACCESS_KEY": secret,
        "AWS_REGION": "us-east-1",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_JAVA_V1_DISABLE_DEPRECATION_ANNOUNCEMENT": "true",
    }
    return kept | aws | {"JDK_JAVA_OPTIONS": _JVM_OPTIONS} | more


def java_files(path: str) -> dict[str, str]:
    """Return the blocks of Java on a page of the manual, by the name that each one's file must have."""
    return {re.findall(r"class (\w+)", code)[0] + ".java": code for code in blocks(page(path), "java")}


def write_files(folder: Path, files: dict[str, str]) -> None:
    """Write texts to their paths within a folder."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def java_project() -> Path:
    """Return the folder of the built Maven project."""
    require("javac", "mvn")
    examples = {f"src/main/java/{name}": code for name, code in java_files(CLIENTS_PAGE).items()}
    examples["src/test/java/VisitsTest.java"] = java_files(RECIPES_PAGE)["VisitsTest.java"]
    return _built("java", examples, ["mvn", "--batch-mode", "--quiet", "test-compile", "dependency:copy-dependencies"])


def go_module() -> Path:
    """Return the folder of the Go module, which has the programs `visits` and `counter`."""
    require("go")
    (program,), (test,) = blocks(page(CLIENTS_PAGE), "go"), blocks(page(RECIPES_PAGE), "go")
    builds = ["go", "build", "-o", "visits"], ["go", "test", "-c", "-tags", "counter", "-o", "counter"]
    return _built("go", {"visits.go": program, "visits_test.go": test}, *builds)


def java(main: str, *arguments: str) -> list[str]:
    """Return the command that runs a class of the Java project."""
    target = java_project() / "target"
    return ["java", "-cp", f"{target}/classes{os.pathsep}{target}/dependency/*", main, *arguments]


def trust_store(authority: Path) -> dict[str, str]:
    """Put the authority into a new trust store beside it, and return the variable that makes Java use that."""
    store, password = authority.with_name("trust.p12"), "changeit"
    words = ["-importcert", "-noprompt", "-file", str(authority), "-keystore", str(store), "-storepass", password]
    subprocess.run(["keytool", *words], check=True, capture_output=True)
    return {"JAVA_TOOL_OPTIONS": f"-Djavax.net.ssl.trustStore={store} -Djavax.net.ssl.trustStorePassword={password}"}


def _built(name: str, examples: dict[str, str], *builds: list[str]) -> Path:
    """Write a project and the manual's `examples` into a folder, and build them, unless that was done before."""
    source, folder = SCRIPTS / name, HOME / name
    own = {str(path.relative_to(source)): path.read_text() for path in sorted(source.rglob("*")) if path.is_file()}
    wanted = repr([builds, own, examples])
    HOME.mkdir(parents=True, exist_ok=True)
    with (HOME / f"{name}.lock").open("w") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        ready = folder / "ready"
        if not ready.exists() or ready.read_text() != wanted:
            shutil.rmtree(folder, ignore_errors=True)
            write_files(folder, own | examples)
            for build in builds:
                subprocess.run(build, cwd=folder, env=environment(), timeout=INSTALL_SECONDS_MAX, check=True)
            ready.write_text(wanted)
    return folder
