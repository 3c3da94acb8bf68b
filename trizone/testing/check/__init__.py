"""Finds an application's DynamoDB bugs by rerunning its tests, each with one behaviour at one call site.

The terms, which `model.py` defines: a *site* is a place in the application that calls DynamoDB, an *exchange* is one
request with its reply, and a *trial* is a rerun of one test with one disturbance.

`candidates.py` derives trials from undisturbed runs, `search.py` orders the reruns, `verdicts.py` judges each result,
and `session.py` leads from the options to the report. None of them knows the language under test. See
docs/using/check.md.

kinds       has one module for each kind of finding but races
races       finds races, which need other reruns and other evidence
recording   runs in the test server: records the exchanges, and injects the faults
plugin      runs the check inside pytest
command     runs the check on any other test command
"""
