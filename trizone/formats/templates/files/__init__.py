"""Loads CloudFormation, SAM, CDK and Serverless projects from disk, for the command line. Routers must not import this.

`loading.load` turns a path into one template. `functions.handlers` finds the local code of that template's triggers.
"""
