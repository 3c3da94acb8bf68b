"""`trizone table`. Start reading at `commands.py`."""
