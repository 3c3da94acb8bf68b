"""`trizone sql`, a PartiQL shell, and `trizone demo`, which opens it on a temporary cluster.

Read `shell.py` first: it runs one statement or backslash command. `prompt.py` feeds it from a terminal, and `batch.py`
from a pipe or from -e. Only `prompt.py` imports prompt_toolkit. Every result goes through `results.py`, which keeps
items' text from steering a terminal or a spreadsheet.
"""
