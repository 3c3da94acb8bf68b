"""Runs an unchanged Python test suite on Trizone. See docs/using/existing-tests.md.

This code runs inside the suite's process, among its patches. It imports no service, and logs nothing.
"""
