"""Lets partitions go on after their majority is lost for good (`docs/developing/decisions/0039-recovery.md`).

`beginning.py` records an operator's order, and `steps.py` carries it out from that record. Both they and `plan.py`,
which only predicts the losses, read what is left through `remnants.py`.
"""
