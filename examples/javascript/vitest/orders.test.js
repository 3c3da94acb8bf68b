import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { afterEach, beforeEach, describe, expect, test } from "vitest";

const client = new DynamoDB({ credentials: { accessKeyId: "fixed", secretAccessKey: "fixed" } });
const table = {
  TableName: "orders",
  KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
  AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
  BillingMode: "PAY_PER_REQUEST",
};

beforeEach(() => client.createTable(table));
afterEach(() => client.deleteTable({ TableName: "orders" }));

describe("orders", () => {
  test("a new order is listed", async () => {
    await client.putItem({ TableName: "orders", Item: { id: { S: crypto.randomUUID() } } });
    const { Items } = await client.scan({ TableName: "orders", ConsistentRead: true });
    expect(Items).toHaveLength(1);
  });
});
