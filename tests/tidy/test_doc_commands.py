"""The real parsers accept the commands in the docs. tests/integration/test_manual.py runs the quick ones."""

import argparse
import runpy
import shlex
import subprocess
import sys
from itertools import product
from unittest.mock import patch

import pytest

from tests.support.doc_commands import blocks, commands, documented, lines, page
from tests.support.sources import ROOT, repository_files
from trizone.__main__ import parser

TRIZONE = parser()
PLACEHOLDERS = {"COMMAND": "up", "ROLE": "router"}
INCOMPLETE = ("arguments are required", "expected one argument")
"""A sentence may name a command or option without its arguments."""


class ParsedError(Exception):
    """Stops a program after it has parsed its arguments."""


def trizone_error(arguments, capsys):
    try:
        TRIZONE.parse_args(arguments)
    except SystemExit:
        return capsys.readouterr().err
    return ""


def check_program(module, arguments):
    parse = argparse.ArgumentParser.parse_args

    def parse_and_stop(self, *_):
        parse(self, arguments)
        raise ParsedError

    with patch.object(argparse.ArgumentParser, "parse_args", parse_and_stop), pytest.raises(ParsedError):
        runpy.run_path(str(source_of(module)), run_name="__main__")


def source_of(module):
    path = ROOT / module.replace(".", "/")
    return path / "__main__.py" if path.is_dir() else path.with_suffix(".py")


def recipes():
    """The last command that each documented call of make would run."""
    for arguments, _ in documented("make"):
        command = ["make", "--dry-run", "--no-print-directory", "ARGS=", *arguments]
        yield shlex.split(subprocess.check_output(command, cwd=ROOT, text=True).splitlines()[-1])


def test_trizone_commands_parse(capsys):
    for words, inline in documented("trizone"):
        for arguments in product(*(PLACEHOLDERS.get(word, word).split("|") for word in words)):
            error = trizone_error(arguments, capsys)
            assert not error or (inline and any(text in error for text in INCOMPLETE)), (arguments, error)


def test_python_commands_parse():
    for words, _ in documented("python"):
        module, *arguments = words[1:] if words[0] == "-m" else (words[0].removesuffix(".py"), *words[1:])
        assert source_of(module).exists()
        if arguments:
            check_program(module, arguments)


def test_arguments_of_make_targets_parse(capsys):
    for recipe in recipes():
        match recipe:
            case [".venv/bin/trizone", *arguments]:
                assert not trizone_error(arguments, capsys)
            case ["tools/bench", *arguments]:
                check_program("bench", arguments)
            case ["tools/sim", "seeds", first, count, *arguments]:
                check_program("tests.simulation", ["--first", first, "--count", count, *arguments])


def test_shell_blocks_are_valid():
    for path in repository_files():
        if path.endswith(".md") and (script := "".join(blocks(page(path), "sh"))):
            assert subprocess.run(["sh", "-n"], input=script, text=True).returncode == 0, path


OTHER_PLUGINS = """
def pytest_addoption(parser):
    for option in ("--snapshot-update", "--cov"):
        parser.addoption(option, action="store_true")
"""
"""The options of syrupy and pytest-cov, which the reader's project has and we do not install."""


@pytest.mark.slow
def test_test_commands_select_tests(tmp_path):
    selections = [recipe for recipe in recipes() if recipe[0] == "tools/test" and "-k" in recipe]
    selections += [[sys.executable, "-m", "pytest", *arguments] for arguments, _ in documented("pytest")]
    (tmp_path / "test_project.py").write_text("def test_it(): pass")
    (tmp_path / "conftest.py").write_text(OTHER_PLUGINS)
    (tmp_path / "baseline.json").write_text('{"rules_version": 4, "findings": []}')
    for command in dict.fromkeys(map(tuple, selections)):
        project = tmp_path if any(word.startswith("--trizone") for word in command) else ROOT
        listed = subprocess.run([*command, "--collect-only"], cwd=project, capture_output=True, text=True)
        assert listed.returncode == 0, (command, listed.stderr)


def test_the_checks_find_wrong_commands(capsys):
    text = "Run `trizone node\nlist`.\n```sh\nA=1 bin/trizone up \\\n--prot 1; make # x\n```"
    found = [words for line, _ in lines(text) for words in commands(line)]
    assert found == [("trizone", "node", "list"), ("trizone", "up", "--prot", "1"), ("make",)]
    assert "--prot" in trizone_error(found[1][1:], capsys)
    with pytest.raises(SystemExit):
        check_program("bench", ["--leaders", "none"])
