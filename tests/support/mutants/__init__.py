"""Mutants are bugs that tests plant in the product, to show that their checks can fail.

A mutant counts as found only if a run shows the symptom that it names, and nothing crashes by accident. Start with
`registry.py`.
"""
