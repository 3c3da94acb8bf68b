"""Runs an unchanged Python test suite on Trizone. See docs/using/existing-tests.md.

This code runs inside the suite's process, among its patches. It imports no service, and logs nothing. It needs only
Python 3.10 and the standard library, so that `outside.py` can load it into a project that has no Trizone.
"""

ORIGIN_HEADER = "x-trizone-origin"
"""Tells a check which line sent a request, as JSON. Without it, the check knows only the request's shape."""
SITE_HEADER = "x-trizone-site"
"""Names the FILE:LINE that defines a table, and in a second line the fixture that called it. Percent-encoded."""
