"""Users and IAM policies. Start with `policy.py`, which decides whether a request is allowed."""
