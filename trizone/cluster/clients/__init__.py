"""The clients through which processes read the state of auto-admin and the storage nodes, and ask for changes.

Only auto-admin's leader serves or changes the catalog, so calls for it go through `AdminClient`, which finds that
member.

Read admin.py first, and then catalog.py, which keeps a process's copy of the catalog.
"""
