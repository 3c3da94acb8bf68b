"""`make figures`: measures this version with the other benchmarks, and writes the manual's tables.

Measuring and rendering meet only in the results file, so the pages always follow from that file. A section has either
figures with their date and commit, or the reason why it has none. Read `record.py` first.
"""
