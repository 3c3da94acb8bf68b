#!/bin/sh
# The AWS command line interface. Argument: the endpoint.
set -eu
export AWS_ACCESS_KEY_ID=any AWS_SECRET_ACCESS_KEY=any AWS_DEFAULT_REGION=us-east-1 AWS_PAGER=
table="cli-$$-$(date +%s)"
ddb() { aws dynamodb "$@" --endpoint-url "$url"; }
url=$1

ddb create-table --table-name "$table" --billing-mode PAY_PER_REQUEST \
    --attribute-definitions AttributeName=p,AttributeType=S --key-schema AttributeName=p,KeyType=HASH >/dev/null
ddb wait table-exists --table-name "$table"
ddb put-item --table-name "$table" --item '{"p": {"S": "x"}, "n": {"N": "12.50"}}'
shown=$(ddb get-item --table-name "$table" --key '{"p": {"S": "x"}}' --consistent-read --query Item.n.N --output text)
[ "$shown" = 12.5 ]
ddb update-item --table-name "$table" --key '{"p": {"S": "x"}}' --update-expression 'SET n = n + :n' \
    --expression-attribute-values '{":n": {"N": "1"}}' --return-values UPDATED_NEW | grep -q 13.5
ddb scan --table-name "$table" --max-items 1 --query Count --output text | grep -q 1
if ddb put-item --table-name "$table" --item '{"p": {"S": "x"}}' --condition-expression 'attribute_not_exists(p)' 2>errors.txt; then
    echo "the condition held" >&2
    exit 1
fi
grep -q ConditionalCheckFailedException errors.txt
lambda() { aws lambda "$@" --endpoint-url "$url" --output text; }
stream=$(ddb update-table --table-name "$table" --stream-specification StreamEnabled=true,StreamViewType=KEYS_ONLY \
    --query TableDescription.LatestStreamArn --output text)
uuid=$(lambda create-event-source-mapping --event-source-arn "$stream" --function-name count --starting-position LATEST \
    --filter-criteria '{"Filters": [{"Pattern": "{\"eventName\": [\"INSERT\"]}"}]}' --query UUID)
[ "$(lambda update-event-source-mapping --uuid "$uuid" --no-enabled --filter-criteria '{}' --query FilterCriteria)" = None ]
[ "$(lambda list-event-source-mappings --event-source-arn "$stream" --query 'EventSourceMappings[].State')" = Disabled ]
[ "$(lambda delete-event-source-mapping --uuid "$uuid" --query State)" = Deleting ]
ddb wait table-exists --table-name "$table"
ddb delete-table --table-name "$table" --query TableDescription.TableStatus --output text | grep -q DELETING
ddb wait table-not-exists --table-name "$table"

cloudformation() { aws cloudformation "$@" --endpoint-url "$url" --stack-name "$table"; }
deploy() { cloudformation deploy --template-file stack.yaml "$@"; }
cat >stack.yaml <<'END'
Parameters:
  Name: {Type: String}
  View: {Type: String, Default: KEYS_ONLY}
Resources:
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: !Ref Name
      BillingMode: PAY_PER_REQUEST
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      AttributeDefinitions: [{AttributeName: id, AttributeType: S}]
      StreamSpecification: {StreamViewType: !Ref View}
END
deploy --parameter-overrides "Name=$table-orders" --tags team=shop | grep -q Successfully
deploy --parameter-overrides View=NEW_IMAGE | grep -q Successfully
ddb describe-table --table-name "$table-orders" | grep -q NEW_IMAGE
deploy --no-fail-on-empty-changeset | grep -q "No changes to deploy"
cloudformation delete-stack
cloudformation wait stack-delete-complete
if ddb list-tables | grep -q "$table-orders"; then
    echo "the stack's table is left" >&2
    exit 1
fi
