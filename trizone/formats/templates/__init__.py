"""Reads CloudFormation and SAM templates, and resolves what their tables need. Only `files/` does I/O."""
