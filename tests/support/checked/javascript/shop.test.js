// Runs under Jest, under Vitest with its globals, and under node --test.
const assert = require("node:assert");
const { CreateTableCommand, DeleteTableCommand } = require("@aws-sdk/client-dynamodb");
const shop = require("./shop.js");

const { afterEach, beforeEach, test } = globalThis.test ? globalThis : require("node:test");
const { client } = shop, TableName = "shop", names = ["a", "b", "c", "d"];
const stored = async () => (await client.scan({ TableName })).Items;

beforeEach(async () => {
  const KeySchema = [{ AttributeName: "pk", KeyType: "HASH" }, { AttributeName: "sk", KeyType: "RANGE" }];
  const AttributeDefinitions = KeySchema.map(({ AttributeName }) => ({ AttributeName, AttributeType: "S" }));
  await client.send(new CreateTableCommand({ TableName, KeySchema, AttributeDefinitions, BillingMode: "PAY_PER_REQUEST" }));
});
afterEach(() => client.send(new DeleteTableCommand({ TableName })));

for (const name of ["writeAndForget", "writeUntilDone"]) {
  test(name, async () => {
    await shop[name](names);
    assert.equal((await stored()).length, 4);
  });
}
for (const name of ["listOnePage", "listAll", "listWithToken"]) {
  test(name, async () => {
    for (const sk of names) await client.put({ TableName, Item: { pk: "p", sk } });
    assert.deepEqual([...(await shop[name]())], names);
  });
}
for (const name of ["countByAdding", "countOrThrow", "countAndSwallow"]) {
  test(name, async () => {
    await shop[name]();
    assert.equal((await stored())[0]?.n, 1);
  });
}
test("saveAndGet", async () => assert.equal(await shop.saveAndGet(5), 5));
