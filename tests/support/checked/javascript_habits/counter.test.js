const fs = require("node:fs");
const { TableName, client, countSale, countStart, countVisit } = require("./counter.js");

const { writeFileSync } = fs;

async function stored(id) {
  const { Item } = await client.getItem({ TableName, Key: { id: { S: id } }, ConsistentRead: true });
  return Item.n.N;
}

beforeAll(async () => {
  const KeySchema = [{ AttributeName: "id", KeyType: "HASH" }];
  const AttributeDefinitions = [{ AttributeName: "id", AttributeType: "S" }];
  await client.createTable({ TableName, KeySchema, AttributeDefinitions, BillingMode: "PAY_PER_REQUEST" });
  await countStart();
  fs.writeFileSync = () => {};
}, 60_000);

afterAll(() => {
  fs.writeFileSync = writeFileSync;
});

test.concurrent("visits", async (...given) => {
  const { expect } = given[0] ?? globalThis; // Vitest gives a concurrent test its own
  await countVisit();
  expect(await stored("visits")).toMatchSnapshot();
});

(describe.concurrent ?? describe)("another suite", () => {
  test.concurrent("sales", async () => {
    await countSale();
    expect(await stored("sales")).toBe("1");
  });
});
