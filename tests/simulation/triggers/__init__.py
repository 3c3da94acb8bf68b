"""Triggers in the simulation."""
