"""Parses command-line arguments, and formats tables, sizes, help and progress for a terminal."""
