"""Makes sure that a process talks to the peer that it means, and never to a copy of its cluster.

Each service wraps its transport in a `CheckedTransport` (start there), and checks every call and stream once, when it
opens. `rules.py` refuses what the envelope alone shows to be wrong. A copy has the same ids as its original, so two
further checks ask who is alive: `vouching.py` for a copied cluster, and `clones.py` for a copied node.

Invariants: only an address from the settings is trusted, and a refused call changes nothing in either process.
docs/developing/decisions/0037-identity.md has the reasons.
"""
