"""The router: the stateless process that serves DynamoDB's HTTP API, and runs triggers, stacks and jobs.

Invariants:

- A router keeps nothing durable, only a cache of the catalog. Any router can serve any request.
- An operation validates its request and returns a plan (`plan.py`). The gateway executes the plan, and plans again if
  the table has changed meanwhile.
- The clock, randomness and network are injected (`service.py`), so the simulation can replace them.

Read `gateway.py` first, then one operation, such as `apis/dynamodb/put_item.py`.
"""
