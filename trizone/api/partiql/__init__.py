"""Parses PartiQL statements, and translates them into keys and expressions. Pure."""
