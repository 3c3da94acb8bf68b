"""The command line for deploying CloudFormation, SAM, Serverless and CDK templates as stacks.

`commands` defines `trizone stack`, `actions` runs it, and `__main__` deploys for `trizone up --stack`.
"""
