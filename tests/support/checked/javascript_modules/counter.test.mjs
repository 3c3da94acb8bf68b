import assert from "node:assert";
import { TableName, client, count } from "./counter.mjs";

assert(process.env.AWS_ENDPOINT_URL_DYNAMODB, "The endpoint has not arrived.");

test("count", async () => {
  const KeySchema = [{ AttributeName: "id", KeyType: "HASH" }];
  const AttributeDefinitions = [{ AttributeName: "id", AttributeType: "S" }];
  await client.createTable({ TableName, KeySchema, AttributeDefinitions, BillingMode: "PAY_PER_REQUEST" });
  await count("a");
  await count("b");
  const { Items } = await client.scan({ TableName, ConsistentRead: true });
  expect(Items.map((item) => item.n.N)).toEqual(["1", "1"]);
});
