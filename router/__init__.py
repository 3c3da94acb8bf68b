"""The router: the stateless process that serves DynamoDB's HTTP API, and runs triggers, stacks and jobs.

Invariants:

- A router keeps nothing durable, only a cache of the catalog. Any router can serve any request.
- An operation validates its request and returns a plan (`core/plan.py`). The gateway executes the plan, and plans again
  if the table has changed meanwhile.
- The clock, randomness and network are injected (`service.py`), so the simulation can replace them.

The folders are layers, listed here from the lowest. Each imports only those before it.

- `core/`: the types that all share.
- `queueing/`: the order in which requests start, and overload.
- `forwarding/`: requests that are signed for another region.
- `jobs/`: long background tasks.
- `reads/`: key ranges, pages, and the waits for indexes and for the journals of strongly consistent tables.
- `tables/`: finding and changing tables in the catalog.
- `transactions/`: two-phase commit.
- `streams/`: shards, iterators and records.
- `backups/`: backups and restores.
- `transfers/`: exports, imports and bulk puts.
- `items/`: what the operations on items share, and the plans of PartiQL statements.
- `access/`: authentication and authorization.
- `regions/`: the settings of a global table's other replicas.
- `triggers/`: the delivery of streams to functions and to Kinesis.
- `stacks/`: the deployment of CloudFormation stacks.
- `apis/`: the operations of each AWS API.
- `admin/`: the routes for operators.
- `faults/`: injected faults.

The modules beside the folders are the highest layer: the gateway, the wiring and metrics. Tools import only
`embedding.py`, `introspection.py` and `__main__.py`. The HTTP server and the requests' shapes are in `trizone/api/`.

Read `gateway.py` first, then one operation, such as `apis/dynamodb/put_item.py`.
"""
