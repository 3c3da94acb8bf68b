"""Deploys, rolls back and deletes CloudFormation stacks. `trizone/api/stacks/` has their model, plans and providers.

Invariants:

- Providers, one for each type of resource, only name requests. `calls.py` makes them with the caller's permissions.
- A stack is one row, saved by compare-and-set before each request, so only one router runs an operation on it.
- What cannot be undone comes last (`trizone/api/stacks/stages.py`), and old tables are deleted only after everything
  else has succeeded.
- A rollback returns to the state that was observed before the change, and never deletes a table that it has adopted.
- Only one stack may delete a table.
- Nobody resumes an interrupted operation. The next one plans from the stack's records.

Read `deployment.py` first, then `operation.py`.
"""
