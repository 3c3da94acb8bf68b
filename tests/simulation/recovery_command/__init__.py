"""`trizone cluster recover` against a simulated cluster: its refusals, and the takeover of auto-admin."""
