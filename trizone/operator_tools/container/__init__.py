"""Lets the container image replace DynamoDB Local's: `java_command` parses its flags, `dynamodb_local` uses them."""
