"""Connects a storage node to auto-admin: it sends reports, and receives, applies and saves the catalog.

Start at `admin_session.py`, the stream. `reports.py` builds what goes out, and `catalog_updates.py` applies what comes.
"""
