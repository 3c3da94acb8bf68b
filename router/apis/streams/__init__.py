"""The operations of DynamoDB Streams, one per file."""
