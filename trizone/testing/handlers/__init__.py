"""Runs users' stream handlers on their own machine: in child processes for a command, and in threads for a test."""
