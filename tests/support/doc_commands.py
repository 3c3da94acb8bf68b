"""Extracts the shell commands that a Markdown page prints."""

import re
import shlex
from itertools import dropwhile, groupby, takewhile

from tests.support.sources import ROOT, repository_files

CODE = re.compile(r"```(\w*)\n(.*?)```|`([^`]+)`", re.DOTALL)
PROGRAM = re.compile(r"(\w+=\S+ )*(\S*/)?(trizone|make|python|pytest) ")


def page(path, heading=None):
    """A page's text, or the part from a heading to the next one."""
    text = (ROOT / path).read_text(encoding="utf-8")
    return text.split(f"# {heading}\n")[1].split("\n##")[0] if heading else text


def blocks(text, language):
    """The code blocks in one language."""
    return [block for name, block, _ in CODE.findall(text) if name == language]


def lines(text):
    """Each command line in order, and whether it is inline code."""
    for language, block, inline in CODE.findall(text):
        if language == "sh":
            yield from ((line.strip(), False) for line in block.replace("\\\n", "").splitlines())
        elif PROGRAM.match(inline):
            yield " ".join(inline.split()), True


def commands(line):
    """The words of each command in a line, without leading variables, redirections or the program's folder."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars=";&")
    lexer.whitespace_split = True
    for is_separator, group in groupby(lexer, lambda word: word in (";", "&&", "do")):
        words = list(takewhile(lambda word: word not in ("<", ">"), dropwhile(lambda word: "=" in word, group)))
        if words and not is_separator:
            yield (words[0].rpartition("/")[2], *words[1:])


def documented(program):
    """The arguments of every call of a program in the docs, and whether the call is inline code."""
    found = {
        (words[1:], inline)
        for path in repository_files()
        if path.endswith(".md")
        for line, inline in lines(page(path))
        for words in commands(line)
        if words[0] == program
    }
    assert found
    return sorted(found)


def cited_tests(text):
    """Return the file and the name of each test that a link's title names."""
    links = re.findall(r'\]\(\.\./\.\./(tests/[\w/]+\.py)\s+"([\w\s]+)"\)', text)
    return [(path, name) for path, title in links for name in title.split()]
