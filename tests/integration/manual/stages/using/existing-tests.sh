mkdir -p pets/tests
cd pets
export PATH="$(dirname "$PYTHON"):$PATH" PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
cat >tests/test_pets.py <<'END'
import boto3
from boto3.dynamodb.conditions import Attr, Key
from moto import mock_aws


@mock_aws
def test_finding_a_pet():
    pets = boto3.resource("dynamodb", region_name="us-east-1").create_table(
        TableName="pets",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "owner", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "owner", "AttributeType": "S"}],
    )
    pets.put_item(Item={"owner": "ada"})
    assert pets.query(KeyConditionExpression=Key("owner").eq("ada"))["Count"] == 1
END
shown '=+|in [0-9.]+s( \(.*\))?'
sed -i 's/eq("ada")/&, FilterExpression=Attr("owner").exists()/' tests/test_pets.py
shown
# The page says that --lenient does not let this request pass.
trizone run --pytest --lenient -- pytest | grep -q '1 failed'
