"""Validates the definitions and changes of tables and indexes, and builds their descriptions. Pure.

Ids such as DDB-TABLE-018 name recorded behaviour of DynamoDB, in the findings of AWS's controller for Kubernetes
(aws-controllers-k8s/dynamodb-controller, docs/api-quirks).
"""
