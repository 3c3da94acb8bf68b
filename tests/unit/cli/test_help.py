"""Every command has a summary and examples that parse, every option a phrase and a default, and shells complete."""

import argparse
import re
import shlex
import subprocess
import sys

import pytest

from tests.support.programs import require
from trizone.__main__ import main, parser
from trizone.toolkit.terminal.arguments import EXAMPLES_MAX, examples_of

TOP = parser()
COMMANDS = list(TOP.walk())
ARGUMENTS = [(command, each) for command in COMMANDS for each in command._actions if each.nargs != argparse.PARSER]
FRAGMENT = re.compile(r"\W|\w+:|(a|an|the|its|of|or|for|as|in|per|that|such|with|without|only|how|wh\w+|may|then)\b")


def is_phrase(text):
    """Whether it has three words and begins as an instruction does."""
    text = re.sub("^only (?=show|read)", "", (text or "").partition(" (")[0])
    return len(text.split()) >= 3 and not FRAGMENT.match(text)


def needs_default(command, action):
    """Switches are off, one of a required group is given, and --data has the default for choosing the cluster."""
    groups = [each for each in command._mutually_exclusive_groups if each.required]
    groups += [each for each in command._action_groups if each.title == "choosing the cluster"]
    is_alternative = action.dest != "data" and any(action in each._group_actions for each in groups)
    return action.option_strings and action.nargs != 0 and not action.required and not is_alternative


def test_every_command_has_a_summary_and_an_example():
    assert not [each.prog for each in COMMANDS if not each.description or not examples_of(each.prog)]


def test_every_example_parses_and_is_shown():
    shown = {example for each in COMMANDS for example in examples_of(each.prog)[:EXAMPLES_MAX]}
    for example in examples_of("trizone"):
        assert callable(TOP.parse_args(shlex.split(example.partition("  # ")[0].partition(" > ")[0])[1:]).run)
        assert example in shown


def test_every_argument_is_explained_in_a_phrase():
    assert not [
        (command.prog, each.dest)
        for command, each in ARGUMENTS
        if not (is_phrase(each.help) if each.option_strings else each.help)
    ]


@pytest.mark.parametrize("riddle", [None, "that share the port", "0: a free one", "for programs", "(./certs)"])
def test_a_riddle_is_no_phrase(riddle):
    assert not is_phrase(riddle)


def test_every_option_gives_its_default():
    assert not [
        (command.prog, each.dest)
        for command, each in ARGUMENTS
        if needs_default(command, each) and "default: " not in each.help
    ]


def test_every_argument_gives_its_choices_and_whether_it_may_be_repeated():
    choosing = [each for _, each in ARGUMENTS if each.choices and each.metavar]
    repeatable = [each for _, each in ARGUMENTS if isinstance(each, argparse._AppendAction)]
    assert not [each.dest for each in choosing if "%(choices)s" not in each.help]
    assert not [each.dest for each in repeatable if "repeatable" not in each.help]


def test_no_required_argument_claims_a_default():
    needed = [(command, each) for command, each in ARGUMENTS if each.required and each.nargs not in ("*", "...")]
    assert not [(command.prog, each.dest) for command, each in needed if "default: " in each.help]


def test_pages_fit_the_terminal_and_name_every_option_and_subcommand(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    for command in COMMANDS:
        page, examples = command.format_help().split("\nexamples:\n")
        assert max(map(len, page.splitlines())) <= 80
        assert {*command._option_string_actions, *command.commands} <= set(re.findall(r"[\w-]+", page))
        assert f"  {command.prog}" in examples


@pytest.mark.parametrize("words", ["", "run", "user key create", "fault add kill", "help"])
def test_the_help_command_prints_the_page_of_the_option(words, capsys):
    assert main(["help", *words.split()]) == 0
    page = capsys.readouterr().out
    with pytest.raises(SystemExit):
        main([*words.split(), "--help"])
    assert page == capsys.readouterr().out
    assert f"usage: trizone {words}" in page


@pytest.mark.parametrize(
    ("words", "said"), [("stauts", "mean status?"), ("table delte", "mean delete?"), ("run x", "'x'")]
)
def test_help_for_an_unknown_command_is_an_error(words, said, capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["help", *words.split()])
    assert said in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "offered"),
    [
        ("table de", "delete describe"),
        ("help stat", "status"),
        ("up --eph", "--ephemeral"),
        ("up --auth e", "enforce"),
        ("up --stack s", "script"),
    ],
)
def test_bash_completes(line, offered, capsys, tmp_path):
    main(["completion", "bash"])
    (tmp_path / "script").write_text(capsys.readouterr().out)
    typed = f"COMP_WORDS=(trizone {line}); COMP_CWORD={len(line.split())}"
    script = f'. ./script; {typed}; _shtab_trizone; echo "${{COMPREPLY[@]}}"'
    assert sorted(subprocess.check_output(["bash", "-c", script], cwd=tmp_path, text=True).split()) == offered.split()


@pytest.mark.parametrize("shell", ["zsh", "fish"])
def test_other_shells_get_a_valid_script(shell, capsys):
    main(["completion", shell])
    script = capsys.readouterr().out
    assert "undo-backfill" in script
    require(shell)
    subprocess.run([shell, "-n"], input=script, text=True, check=True)


def test_completion_names_its_missing_library(monkeypatch, capsys):
    monkeypatch.setitem(sys.modules, "shtab", None)
    assert main(["completion", "bash"]) == 2
    assert "pip install 'shtab>=" in capsys.readouterr().err


def test_a_command_is_the_same_when_the_others_are_left_out():
    for name, command in TOP.commands.items():
        assert parser(name).commands[name].format_help() == command.format_help()
    assert "fault" not in parser("router").commands.keys() | parser("status").commands.keys()
    assert parser("--help").format_help() == TOP.format_help()
