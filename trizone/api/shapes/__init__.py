"""Validates request bodies against the *shapes* (types and constraints) of AWS's service model, with DynamoDB's errors.

Read `validation.py` first. `rules.py` has what the model lacks, and the `*errors.py` modules word the messages.
"""
