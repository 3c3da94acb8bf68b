"""Collects a cluster's state in one file, for `trizone support-bundle`. Start reading at engine.py.

These always hold:

- A source that fails or hangs costs only its own part, and the summary names it (attempts.py).
- No secret is collected: each process hides its own (`trizone.cluster.shown_settings`).
- No item's key or value is collected (public_status.py, `RequestRecord.without_data`). Logs and hot keys can have
  both, and are left out.
- The cluster's names become paths only through `BundleContents.new_folder`.
"""
