"""Lays out the page of `--help`, with the examples in `examples.txt`. Only a request for help imports this module.

An option's help is a phrase that begins with a verb. The page adds its choices, whether it is required or repeatable,
and the parser's default. A default that is decided later is written into the help, as "(default: …)".
"""

import argparse
import shutil
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from trizone.toolkit.terminal.text import BOLD, has_colours

WIDTH_MIN = 50
WIDTH_MAX = 120
NAME_WIDTH_MAX: Final = 24
"""A longer name gets a line of its own."""
EXAMPLES_MAX: Final = 5


class Example(NamedTuple):
    """A command line. It has a `purpose` where the command's summary does not explain it."""

    line: str
    purpose: str


def examples_of(prog: str) -> list[Example]:
    """Return the examples of a command, such as "trizone table", and those of its subcommands."""
    lines = Path(__file__).with_name("examples.txt").read_text(encoding="utf-8").splitlines()
    examples = []
    for line in lines:
        if f"{line} ".startswith(f"{prog} "):
            command, _, purpose = line.partition("  # ")
            examples.append(Example(command, purpose))
    return examples


def help_page(
    command: argparse.ArgumentParser,
    subcommands: Mapping[str, argparse.ArgumentParser],
    groups: Mapping[str, Iterable[str]],
) -> str:
    """Return a command's help, wrapped to the terminal. `groups` has the subcommands' names under their headings."""
    width = min(max(shutil.get_terminal_size().columns, WIDTH_MIN), WIDTH_MAX)

    # Collect the rows (name, explanation) of the subcommands and arguments, by heading. --help comes last.
    lists = {
        title: [(name, subcommands[name].description or "") for name in names if name in subcommands]
        for title, names in (groups or {"Commands": subcommands}).items()
    }
    for group in command._action_groups:
        actions = [each for each in group._group_actions if each.nargs != argparse.PARSER]
        title = (group.title or "").removeprefix("positional ")
        lists[title] = [(_name(each), explanation(each)) for each in sorted(actions, key=lambda it: it.dest == "help")]
    name_width = max(len(name) for rows in lists.values() for name, _ in rows if len(name) <= NAME_WIDTH_MAX)

    # Lay out each section's lines.
    sections = {"Usage": _wrapped(_usage(command), width, "  ", "    ")}
    sections |= {title: list(_columns(rows, name_width, width)) for title, rows in lists.items() if rows}
    sections["Examples"] = list(_example_lines(command.prog))
    if subcommands:
        asking = command.prog.replace("trizone", "trizone help", 1)
        advice = f"Run '{asking} COMMAND' for a command's options and examples. 'trizone manual' shows the manual."
        sections["Learn more"] = _wrapped(advice, width, "  ", "  ")

    heading = f"\x1b[{BOLD}m{{}}:\x1b[0m" if has_colours() else "{}:"
    page = _wrapped(f"{_capitalized(command.description or '')}.", width, "", "")
    for title, lines in sections.items():
        page += ["", heading.format(_capitalized(title)), *lines]
    return "\n".join(page) + "\n"


def explanation(action: argparse.Action) -> str:
    """Return an argument's help, followed by what the parser knows about its values."""
    text, _, default = (action.help or "").partition(" (default: ")
    default = default.removesuffix(")") or _default(action)
    notes = [
        f"one of: {', '.join(map(str, action.choices))}" if action.choices else "",
        "repeatable" if isinstance(action, argparse._AppendAction) else "",
        "required" if action.required and action.option_strings else "",
        f"default: {default}" if default else "",
    ]
    return f"{text} ({'; '.join(filter(None, notes))})" if any(notes) else text


def _default(action: argparse.Action) -> str:
    """Return an argument's default as text, or "" if it has none worth showing."""
    value = action.default
    if action.required or action.nargs == 0 or value in (None, "", [], argparse.SUPPRESS):
        return ""
    if isinstance(value, Path):
        return f"./{value}"
    return f"{value:g}" if isinstance(value, float) else str(value)


def _name(action: argparse.Action) -> str:
    """Return an argument as the help lists it, such as "--data DIR"."""
    value = "" if action.nargs == 0 else action.metavar or action.dest.upper().rpartition("_")[2]
    return f"{', '.join(sorted(action.option_strings, key=len))} {value}".strip()


def _usage(command: argparse.ArgumentParser) -> str:
    """Return a usage line that spells out only the required options."""
    words = [_name(each) for each in command._actions if each.option_strings and each.required]
    either = [group._group_actions for group in command._mutually_exclusive_groups if group.required]
    words += [f"({' | '.join(map(_name, actions))})" for actions in either]
    for action in command._actions:
        if not action.option_strings and not any(action in actions for actions in either):
            name = _name(action) + ("..." if action.nargs in ("*", "+", argparse.REMAINDER) else "")
            words.append(name if action.required and action.nargs != "*" else f"[{name}]")
    has_options = any(each.option_strings and each.dest not in ("help", "version") for each in command._actions)
    if has_options:
        words.insert(0, "[OPTIONS]")
    return " ".join([command.prog, *words])


def _columns(rows: Sequence[tuple[str, str]], name_width: int, width: int) -> Iterator[str]:
    indent = " " * (name_width + 4)
    for name, text in rows:
        if len(name) > name_width:
            yield f"  {name}"
        first = indent if len(name) > name_width else f"  {name}".ljust(len(indent))
        yield from _wrapped(_capitalized(text), width, first, indent)


def _example_lines(prog: str) -> Iterator[str]:
    for number, (line, purpose) in enumerate(examples_of(prog)[:EXAMPLES_MAX]):
        if number:
            yield ""
        if purpose:
            yield f"  # {purpose}"
        yield f"  {line}"


def _wrapped(text: str, width: int, first: str, indent: str) -> list[str]:
    return textwrap.wrap(
        text, width, initial_indent=first, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )


def _capitalized(text: str) -> str:
    return text[:1].upper() + text[1:]
