const { DynamoDB } = require("@aws-sdk/client-dynamodb");

const client = new DynamoDB({ endpoint: process.env.MOCK_DYNAMODB_ENDPOINT, region: "eu-west-1" });

afterAll(() => client.destroy());

describe("orders", () => {
  test("a new order is listed", async () => {
    await client.putItem({ TableName: "orders", Item: { id: { S: crypto.randomUUID() } } });
    const { Items } = await client.scan({ TableName: "orders", ConsistentRead: true });
    expect(Items).toHaveLength(2);
  });
});
