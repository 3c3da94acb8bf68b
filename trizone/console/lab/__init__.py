"""The design lab, where users try out keys, indexes and workloads before they create a table.

These modules are its pure model. They turn the user's choices into *design documents* (the parsed form of the files
that `trizone design` reads), and `trizone/data_tools/design/` does the arithmetic. `pages/` draws the results.
"""
