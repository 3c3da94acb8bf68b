"""Authenticates requests by their signatures, and authorizes them by IAM policies.

Invariants:

- Any Deny denies, otherwise any Allow allows, and the default is deny. Admins are allowed everything.
- With auth enforced, a request for a table that this router does not know is allowed only after a refresh of the
  catalog, since the table may have a resource policy.
- Only the guard knows the auth mode. In `warn` mode it counts and logs refusals instead of raising them.

Read `guard.py` first, then `authorization.py` and `permissions.py`. Signatures and access keys are implemented in
`trizone/cluster/security/`, and the policy language in `trizone/dynamo/access/`.
"""
