start --regions us-east-1,eu-west-1
trizone sql -e '\create songs id'
python -c 'import boto3; boto3.client("dynamodb", endpoint_url="http://127.0.0.1:8000").update_table(
    TableName="songs", ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])'
soon_shown
