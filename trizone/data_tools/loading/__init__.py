"""Imports, exports, copies and seeds tables through DynamoDB's API.

Start at `importing.import_path`, `exporting.export_table`, `copying.copy_tables` or `seeding.load_seed`. Each takes a
client and a `ProgressCallback`, and prints nothing. `worker` runs an import in a process that can be killed.

An import has three steps: `sources` chooses the files, `survey` decides which tables they fill, and `loading` writes
the rows. An import or copy checks all of its tables before it writes to the first, and adds to a table that has items
only if it is told to append. The writes to one key take effect in the order of the files.

A copy saves its position in a checkpoint after each page is written, and resumes only with the same two tables.
"""
