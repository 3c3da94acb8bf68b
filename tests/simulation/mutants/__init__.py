"""Patches that break one rule each. The simulation must find every one."""
