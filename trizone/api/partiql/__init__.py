"""Parses PartiQL statements, and translates them into keys and expressions. Pure.

Read `parse.py` first. It calls `grammar.py` for a syntax tree, which `build.py` turns into one of `statements.py`.
`planning.py` then chooses the keys to read.
"""
