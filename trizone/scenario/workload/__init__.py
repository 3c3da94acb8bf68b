"""The built-in workload: paced clients whose every answer can be judged. Start at `driver`.

Each attempt counts as an operation of its own, since a retry may be applied again, as on DynamoDB. Each client keeps a
bounded record, however long it runs.
"""
