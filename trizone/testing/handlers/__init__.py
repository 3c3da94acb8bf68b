"""Runs users' stream handlers on their own machine: in child processes for a command, and in threads for a test.

A handler is the code of a Lambda function that gets a table's changes. For a command, start at `follower`, which feeds
`process_sink`; the child processes run `python_runner.py` or `node_runner.mjs`. For a test, start at `in_cluster`,
which feeds `thread_sink`.
"""
