"""Gives a replica the state of one of its peers: that peer's store as a *pinned file*, and then the log.

The `installer` pulls the file piece by piece from a `sender`, which reads it under a read transaction while its store
is written. The pieces become a new generation of the receiver's store, which is verified and made durable before the
log records it. Until then the replica keeps what it had. Users know such a file as the rebuild's *snapshot*.

Start at `installer.py`. `transfers.py` assembles the parts.
"""
