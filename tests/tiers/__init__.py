"""The three tiers of tests: what each one runs, and the summary at its end."""
