const { DynamoDB } = require("aws-sdk");

const client = new DynamoDB({ credentials: { accessKeyId: "fixed", secretAccessKey: "fixed" } });
const table = {
  TableName: "orders",
  KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
  AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
  BillingMode: "PAY_PER_REQUEST",
};

beforeEach(() => client.createTable(table).promise());
afterEach(() => client.deleteTable({ TableName: "orders" }).promise());

describe("orders", () => {
  test("a new order is listed", async () => {
    await client.putItem({ TableName: "orders", Item: { id: { S: crypto.randomUUID() } } }).promise();
    const { Items } = await client.scan({ TableName: "orders", ConsistentRead: true }).promise();
    expect(Items).toHaveLength(1);
  });
});
