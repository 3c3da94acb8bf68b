const { DynamoDB } = require("@aws-sdk/client-dynamodb");

const client = new DynamoDB({
  endpoint: "http://localhost:8000",
  region: "local-env",
  credentials: { accessKeyId: "fixed", secretAccessKey: "fixed" },
});

describe("orders", () => {
  test("a new order is found", async () => {
    const order = { id: { S: crypto.randomUUID() } };
    await client.putItem({ TableName: "orders", Item: order });
    const { Item } = await client.getItem({ TableName: "orders", Key: order, ConsistentRead: true });
    expect(Item).toEqual(order);
  });
});
