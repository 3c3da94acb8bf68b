"""The command line of `trizone trigger`, which runs Lambda handlers locally for a table's changes.

A *mapping* is Lambda's event source mapping, which connects a table's stream to a function. `commands` defines the
options. `run` runs handlers, with `from_stack` and `display`. `listing` shows and deletes mappings.
"""
