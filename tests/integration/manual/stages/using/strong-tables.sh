start --regions us-east-1,us-east-2,us-west-2
trizone sql -e '\create accounts id'
python -c 'import boto3; boto3.client("dynamodb", endpoint_url="http://127.0.0.1:8000").update_table(
    TableName="accounts", MultiRegionConsistency="STRONG", ReplicaUpdates=[{"Create": {"RegionName": "us-east-2"}}],
    GlobalTableWitnessUpdates=[{"Create": {"RegionName": "us-west-2"}}])'
until [ "$(trizone regions status | grep -c ' ACTIVE .* -$')" = 3 ]; do :; done
shown
soon_shown '(?<=ACTIVE  )us-\w+-[12]'
