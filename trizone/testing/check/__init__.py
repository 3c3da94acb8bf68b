"""Finds an application's DynamoDB bugs by rerunning its tests, each with one behaviour at one call site.

The terms, which `model.py` defines: a *site* is a place in the application that calls DynamoDB, an *exchange* is one
request with its reply, and a *trial* is a rerun of one test with one disturbance.

`candidates.py` derives trials from undisturbed runs, `search.py` orders the reruns, `script.py` decides which requests
of a trial get which fault, and `verdicts.py` judges the result. None of them knows the language under test. The test
server records the exchanges and sets the faults (trizone/testing/check/recording/monitor.py). See docs/using/check.md.
"""
