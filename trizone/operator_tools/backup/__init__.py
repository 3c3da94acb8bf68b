"""Creates, lists, deletes, verifies and restores cluster backups, for the command line and the console.

A cluster backup is one ordinary backup of each table, and a copy of the catalog with all settings, users,
mappings and stacks. It lies in the archive, so these functions need a `ClusterClient` that has the cluster's settings.

Start with `backup` (create, list, delete), `restore` and `verify`. `table_backups` and `patience` run the tables'
backups, `lacks` explains a partial one, and `scheduled` and `retention` keep a schedule. `copies` finds the copies of
catalogs in an archive, and `sources` chooses the moment to which a table is restored. `users`, `feeds` and `stacks`
restore the other parts, with the ids and ARNs that `identifiers` translates.

- A backup exists once its copy of the catalog is written, which is the last step.
- A restore checks everything before it changes anything, replaces no table or user, and continues when it is repeated.
- Nothing that a restore adds sends changes out of the cluster until somebody enables it.
- Nothing here prints. Failures are a `CommandError` or `ClientError` with one plain sentence.
"""
