"""Auto scaling: the operations of Application Auto Scaling, and DynamoDB's own for global tables."""
