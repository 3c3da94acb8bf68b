"""Runs statements from -e or from standard input, and stops at the first error."""

import io
import sys
from collections.abc import Iterable, Iterator, Sequence

from trizone.cli.shell.script import STATEMENT_LENGTH_MAX, entries
from trizone.cli.shell.shell import Shell
from trizone.cluster.runtime.text_decoding import EncodingError, decoded_pieces, split_lines
from trizone.errors import ClientError, CommandError


def run_texts(shell: Shell, texts: Sequence[str]) -> None:
    """Run the statements of each text. Raises CommandError."""
    for text in texts:
        _run(shell, [text], names_lines="\n" in text.strip())


def run_input(shell: Shell) -> None:
    """Run each statement of standard input as soon as it has arrived. Raises CommandError."""
    if sys.stdin.isatty():
        print("The output is not a terminal, so there is no prompt. End the statements with Ctrl-D.", file=sys.stderr)
    assert isinstance(sys.stdin.buffer, io.BufferedReader)
    _run(shell, _lines(sys.stdin.buffer), names_lines=True)


def _run(shell: Shell, pieces: Iterable[str], *, names_lines: bool) -> None:
    if shell.has_quit:
        return
    for entry in entries(pieces):
        place = f"Line {entry.line}: " if names_lines else ""
        try:
            shell.run(entry.text, place)
        except (CommandError, ClientError) as error:
            raise CommandError(f"{place}{error}", code=1) from None
        if shell.has_quit:
            return


def _lines(source: io.BufferedReader) -> Iterator[str]:
    """Yield the text by lines, and a long line in parts. The lines before invalid bytes come before their error."""
    try:
        for line in split_lines(decoded_pieces(source), STATEMENT_LENGTH_MAX):
            yield line.replace("\r\n", "\n")
    except EncodingError as error:
        raise CommandError(f"Line {error.line} is not {error.encoding}; save the file as UTF-8.", code=1) from None
    except OSError as error:
        raise CommandError(f"The input cannot be read: {error.strerror}.", code=1) from None
