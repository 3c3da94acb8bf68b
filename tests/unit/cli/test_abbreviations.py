"""An option's abbreviation that a release accepted still means that option."""

import argparse
import json
import lzma
from pathlib import Path

import pytest

from trizone.__main__ import parser

RELEASED = Path(__file__).parents[2] / "released"


def commands(command, name="trizone"):
    yield name, command
    for action in command._actions:
        if isinstance(action, argparse._SubParsersAction):
            for word, child in action.choices.items():
                yield from commands(child, f"{name} {word}")


@pytest.mark.parametrize("release", ["49acb17", "288832b", "81e4d903", "9000b285", "edb68f94", "94c48c3d", "edc96e61"])
def test_released_abbreviations_keep_their_meaning(release):
    released = json.loads(lzma.decompress((RELEASED / release / "interface.json.xz").read_bytes()))["commands"]
    today, broken = dict(commands(parser())), []
    for name, command in released.items():
        options = [each for each in (*command["options"], "--help") if each.startswith("--")]
        for option in options:
            for short in (option[:length] for length in range(3, len(option))):
                if [each for each in options if each.startswith(short)] == [option]:
                    exact = short in today[name]._option_string_actions
                    meant = [short] if exact else [each[1] for each in today[name]._get_option_tuples(short)]
                    broken += [(name, short, meant)] if meant != [option] else []
    assert not broken


def test_the_consoles_port_wins_over_the_later_config():
    assert parser().parse_args(["console", "--con", "9"]).console_port == 9
    assert parser().parse_args(["console", "--conf", "a.toml"]).config == ["a.toml"]


def test_a_command_is_the_same_when_the_others_are_left_out():
    def commands(*first_word):
        return parser(*first_word)._subparsers._group_actions[0].choices

    for name, command in commands().items():
        assert commands(name)[name].format_help() == command.format_help()
    assert "fault" not in commands("router").keys() | commands("status").keys()
    assert parser("--help").format_help() == parser().format_help()
