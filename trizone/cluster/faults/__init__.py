"""Faults that users inject: their description, and the part of each process that enforces them.

autoadmin/fault_controller.py owns the active faults. They are never stored, and they end in a process when it loses its
connection to the controller.

Read model.py first, and then agent.py.
"""
