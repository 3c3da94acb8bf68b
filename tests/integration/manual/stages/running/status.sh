# At one byte a second, a rebuild that needs a snapshot does not end.
start --set snapshot_bytes_per_second=1
create_orders
soon_shown

# A new replica begins with a snapshot once its partition has over 4 MiB.
python - <<'END'
import boto3

orders = boto3.resource("dynamodb", endpoint_url="http://127.0.0.1:8000").Table("orders")
for number in range(20):
    orders.put_item(Item={"PK": "USER#1", "SK": str(number), "text": "x" * 350_000})
END
trizone fault add kill --node us-east-1c-1
soon_shown
soon_shown

mv data/nodes/us-east-1c-1 damaged-node
trizone fault clear
soon_shown '[0-9.]+ MB/s'
