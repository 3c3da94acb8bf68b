"""Times every feature through the API and the commands, on a small input and on one ten times as large.

Read `trial.py` first: it has all that a case can do. `cases/` has the cases, and the same seed gives every version the
same inputs.
"""
