start

python - <<'END'
import boto3

events = boto3.resource("dynamodb", endpoint_url="http://127.0.0.1:8000").create_table(
    TableName="events",
    KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
    AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
    StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    BillingMode="PAY_PER_REQUEST",
)
events.meta.client.get_waiter("table_exists").wait(TableName="events", WaiterConfig={"Delay": 1})
for number in range(100):
    events.put_item(Item={"pk": str(number % 4), "text": f"{number:04}" * 25_000})
END
# Only the stream's size is the same in every run, and the columns after it come and go.
soon_shown 'free pages.*|(?<=18\.8 MB).*|(?<![0-9.])(?!18\.8 MB)[0-9.]+ [KM]B'
