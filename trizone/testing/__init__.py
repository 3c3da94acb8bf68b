"""Runs an application's tests and handlers on a temporary cluster, and finds its bugs.

embedded    runs all services on one event loop; `trizone.Cluster` is its public interface
server      serves embedded clusters behind one port, for tests in any language
redirect    runs inside a Python test process, and sends its requests to that server
check       reruns tests under faults, and reports the lines with bugs
handlers    runs the application's Lambda functions for the changes of a table
"""
