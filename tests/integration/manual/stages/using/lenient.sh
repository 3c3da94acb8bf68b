mkdir -p pets/tests
cd pets
export PATH="$(dirname "$PYTHON"):$PATH" PYTEST_DISABLE_PLUGIN_AUTOLOAD=1
cat >tests/conftest.py <<'END'
import boto3
import pytest
from moto import mock_aws


@pytest.fixture
def pets():
    with mock_aws():
        yield boto3.resource("dynamodb", region_name="us-east-1").create_table(
            TableName="pets",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "owner", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "owner", "AttributeType": "RANGE"}],
        )
END
echo 'def test_adding_a_pet(pets): pets.put_item(Item={"owner": "ada"})' >tests/test_pets.py
shown
shown
