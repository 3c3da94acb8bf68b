"""The replicas' stores, which hold their applied state.

The log provides durability, so a store only has to be consistent: it takes a batch of rows together with its applied
position, all or nothing, and does not sync. A store that may have lost writes returns to its checkpoint.
The number of a kind of row never changes its meaning.

Start at `store.py` for what a state machine sees, `layout.py` for the rows, and `lmdb_store.py` for the store itself.
"""
