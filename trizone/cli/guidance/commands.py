"""`trizone help` and `trizone completion`, which describe the command line itself."""

import argparse
from collections.abc import Callable
from functools import partial

from trizone.cluster.runtime.text_files import closest
from trizone.errors import CommandError
from trizone.toolkit.terminal.arguments import Parser

type ParserFactory = Callable[[str | None], Parser]
"""Builds the command line with one command, or for None with all."""


def define_help(build: ParserFactory, command: Parser) -> None:
    """Define `trizone help`."""
    command.add_argument("words", nargs="*", metavar="COMMAND", help="a command and its subcommand (default: list all)")
    command.set_defaults(run=partial(_help, build))


def define_completion(build: ParserFactory, command: Parser) -> None:
    """Define `trizone completion`."""
    command.add_argument("shell", choices=("bash", "zsh", "fish"), help="the shell that loads the script")
    command.set_defaults(run=partial(_completion, build))


def _help(build: ParserFactory, arguments: argparse.Namespace) -> None:
    parser = build(arguments.words[0] if arguments.words else "--help")
    for word in arguments.words:
        if word not in parser.commands:
            parser.error(f"there is no command {word!r}", closest(word, parser.commands))
        parser = parser.commands[word]
    parser.print_help()


def _completion(build: ParserFactory, arguments: argparse.Namespace) -> None:
    """Print a script that knows all commands, so that the Tab key starts no Python."""
    try:
        import shtab
    except ImportError:
        from trizone.toolkit.local.extras import needs_extra

        raise CommandError(needs_extra("Completion needs", "completion")) from None
    top = build(None)
    paths = {"DIR": shtab.DIRECTORY} | dict.fromkeys(("FILE", "FOLDER", "SOURCE", "PROGRAM"), shtab.FILE)
    for command in top.walk():
        for action in command._actions:  # shtab reads this list too; argparse has no public one
            if action.metavar in paths:
                vars(action)["complete"] = paths[action.metavar]
            elif action.dest == "words" and command is top.commands["help"]:  # complete the name of one command
                action.choices = list(top.commands)
                action.nargs = None
                action.help = "command"
    print(shtab.complete(top, arguments.shell))
