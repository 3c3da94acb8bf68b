"""The test server: temporary clusters in one process, behind one port. See docs/using/test-server.md.

Start at `front`, which passes each request to the cluster of its owner, an access key and a region. `tenants` makes
those clusters on demand. A `tenant` serves no request until it has its initial tables and items. `server` opens the
port, and `program` and `pytest_program` run the user's command for `trizone run`.
"""
