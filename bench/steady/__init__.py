"""The main benchmark: gets and puts that arrive at random times. Read `measuring` first.

The load comes from the Go program in `generator/`, which checks every answer against `items`.
"""
