"""Works on tables through DynamoDB's API.

loading     imports, exports, copies and seeds tables
backfill    changes every item of a live table
design      predicts the costs and hot keys of a data model
"""
