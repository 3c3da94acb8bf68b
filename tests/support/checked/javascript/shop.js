// A comment "finds KIND" marks each line that has a bug.
const { DynamoDBClient } = require("@aws-sdk/client-dynamodb");
const { BatchWriteCommand, DynamoDBDocument, paginateQuery } = require("@aws-sdk/lib-dynamodb");

const client = DynamoDBDocument.from(new DynamoDBClient());
const TableName = "shop", Key = { pk: "p", sk: "a" };
const all = { TableName, KeyConditionExpression: "pk = :p", ExpressionAttributeValues: { ":p": "p" } };
const add = { TableName, Key, UpdateExpression: "ADD n :one", ExpressionAttributeValues: { ":one": 1 } };
const puts = (names) => ({ shop: names.map((sk) => ({ PutRequest: { Item: { pk: "p", sk } } })) });

module.exports = {
  client,
  writeAndForget(names) {
    return client.send(new BatchWriteCommand({ RequestItems: puts(names) })); // finds unprocessed
  },
  async writeUntilDone(names) {
    for (let left = puts(names); Object.keys(left).length; ) {
      left = (await client.batchWrite({ RequestItems: left })).UnprocessedItems;
    }
  },
  async listOnePage() {
    const { Items } = await client.query(all); // finds short-page
    return Items.map((item) => item.sk);
  },
  async listAll() {
    const names = [];
    for await (const page of paginateQuery({ client }, { ...all })) names.push(...page.Items.map((item) => item.sk));
    return names;
  },
  async listWithToken() {
    const page = await client.query(all);
    return Object.assign(page.Items.map((item) => item.sk), page.LastEvaluatedKey && { next: page.LastEvaluatedKey });
  },
  async countByAdding() {
    await client.update(add); // finds lost-reply
  },
  async countOrThrow() {
    await client.transactWrite({ TransactItems: [{ Update: add }] });
  },
  async countAndSwallow() {
    await client.transactWrite({ TransactItems: [{ Update: add }] }).catch(() => {}); // finds conflict
  },
  async saveAndGet(n) {
    await client.put({ TableName, Item: { ...Key, n } });
    return (await client.get({ TableName, Key })).Item?.n; // finds stale-read
  },
};
