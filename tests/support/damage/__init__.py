"""Damages real files by their structure, and judges what Trizone makes of them."""
