# Tombstones are given up at once, so that a short cut is enough to hold the link.
region() { start --regions us-east-1,eu-west-1 --only "$1" --set tombstone_seconds=1 --set tombstone_bytes_max=1; }
put() { trizone sql --port "$1" -e "INSERT INTO orders VALUE {'PK': '$2', 'SK': 'PROFILE'}"; }
arrives() { until trizone sql --port "$1" -e 'SELECT * FROM orders' 2>&1 | grep -q "$2"; do :; done; }
east() { python -c "import boto3; client = boto3.client('dynamodb', endpoint_url='http://127.0.0.1:8000'); $1"; }
sent_and_error='[0-9]+ +0 +(-|[A-Z].*)$'

region us-east-1
region eu-west-1
create_orders
east 'client.update_table(TableName="orders", ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])'
arrives 8001 USER#1
until trizone regions status | grep -q ' ACTIVE '; do :; done

trizone stop --port 8001
cp -a data/eu-west-1 copy
put 8000 USER#2
soon_shown "$sent_and_error|(?<=cannot reach eu-west-1: ).*"
region eu-west-1
soon_shown "$sent_and_error"

put 8001 USER#3
arrives 8000 USER#3
trizone stop --port 8001
rm -r data/eu-west-1
mv copy data/eu-west-1
region eu-west-1
soon_shown

trizone fault add cut-region --port 8001
put 8001 USER#4
trizone sql --port 8000 -e "DELETE FROM orders WHERE PK = 'USER#2' AND SK = 'PROFILE'"
until east 'print(client.describe_table(TableName="orders"))' | grep -q 'no tombstones'; do :; done
# The tombstone goes a second later, and nothing shows that. Clearing the fault could be quicker than a restart.
trizone stop --port 8001
region eu-west-1
trizone fault clear --port 8001
soon_shown "$sent_and_error|[0-9.]+ min"
shown
arrives 8000 USER#4

# A replica can be removed while its region is away.
trizone stop --port 8001
east 'client.update_table(TableName="orders", ReplicaUpdates=[{"Delete": {"RegionName": "eu-west-1"}}])'
while east 'print(client.describe_table(TableName="orders"))' | grep -q eu-west-1; do :; done
