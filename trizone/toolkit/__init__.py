"""Holds what all tools share.

client      calls a running cluster, or any DynamoDB endpoint
local       manages this machine's data directories, ports, certificates and files
terminal    parses arguments, and prints tables, help and progress
"""
