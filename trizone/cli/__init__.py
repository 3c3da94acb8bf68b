"""The subcommands of `trizone`. They parse options and print; the work is done by the packages below this one.

Only entry points import this package. Start reading at `trizone/__main__.py`, which imports just the chosen command.
A command's `define_…` function adds its arguments and sets `run`, directly or with `Parser.add_subcommand`, to a
function that takes the parsed arguments. That function returns an exit code, or None for 0. It may raise `CommandError`
or `ClientError`, which `main` prints as one line, with control characters escaped.

Each command needs an example in `trizone/toolkit/terminal/examples.txt`. An option's help is a phrase that
begins with a verb, and ends with its notes, as in "(repeatable; default: none)".

A module imports at its top what all its actions need. Only what is slow to load and not always needed is imported
inside a function.
"""
