// Runs under Jest, and under Vitest with its globals.
const assert = require("node:assert");
const { DynamoDB, ScanCommand } = require("@aws-sdk/client-dynamodb");
const { sendLater } = require("later");

const client = new DynamoDB();
const ids = ["a", "b", "c"];

describe.each(["jars", "tins", "cans"])("%s", (TableName) => {
  const { save, adders, readers, writers } = require(`./${TableName}.js`);
  const stored = async () => (await sendLater(client, new ScanCommand({ TableName }))).Items;

  beforeEach(async () => {
    const KeySchema = [{ AttributeName: "id", KeyType: "HASH" }];
    const AttributeDefinitions = [{ AttributeName: "id", AttributeType: "S" }];
    await client.createTable({ TableName, KeySchema, AttributeDefinitions, BillingMode: "PAY_PER_REQUEST" });
  });
  afterEach(() => client.deleteTable({ TableName }));

  for (const name of Object.keys(adders)) {
    test(`adds ${name}`, async () => {
      await adders[name]("a");
      assert.equal((await stored())[0]?.n.N, "1");
    });
  }
  for (const name of Object.keys(readers)) {
    test(`reads ${name}`, async () => {
      for (const id of ids) await save(id);
      const result = await readers[name]();
      assert.equal(result.count ?? (result.data ?? result.Items ?? result).length, 3, "some are missing");
    });
  }
  for (const name of Object.keys(writers)) {
    test(`writes ${name}`, async () => {
      await writers[name](ids.map((id) => ({ id })));
      assert.equal((await stored()).length, 3);
    });
  }
});
