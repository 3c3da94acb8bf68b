"""The tiers of tests: what each one runs, what it may cost, and the summary at its end."""
