"""Changes every item of a live table through the public API, for `trizone table backfill`. Start reading at run.py.

A first pass writes the changes, and a final pass counts the items that still need one. These always hold:

- Each write is conditional on the attributes that the transform read or wrote (changes.py). So it never overwrites the
  application's write, and it is applied once even if it is sent twice.
- A batch has the same conditions, and each change that it does not apply goes on alone (paced_table.py).
- A transform must leave its own result alone, so an item that is seen again after a restart is not changed again.
- The checkpoint never passes an unfinished item (passes.py), and the failures that it counts are on disk before it is.
- A change replaces a value only on request (risks.py), and is durable in the undo file, if there is one, before
  it is sent (undo_file.py). undo.py restores the values of that file.
- Requests go only to the table that was described first, and not to a later one of its name (described_table.py).
"""
