"""Checks a pytest suite from inside its process: it finds the calling lines, watches results, and reruns tests."""
