// Uses wrappers, and a library that the hook does not know. A comment "finds KIND" marks each line that has a bug.
const { DynamoDBClient } = require("@aws-sdk/client-dynamodb");
const { DynamoDBDocument, ScanCommand, UpdateCommand } = require("@aws-sdk/lib-dynamodb");
const { sendLater } = require("later");

const client = DynamoDBDocument.from(new DynamoDBClient());
const TableName = "cans";
const adding = { TableName, UpdateExpression: "ADD n :one", ExpressionAttributeValues: { ":one": 1 } };

const scan = (input) => client.send(new ScanCommand(input));
const scanItems = async (input) => (await client.scan(input)).Items; // finds short-page
const update = (id, input) => client.update({ Key: { id }, ...input });

exports.save = (id) => client.put({ TableName, Item: { id } });
exports.adders = {
  later: (id) => sendLater(client, new UpdateCommand({ ...adding, Key: { id } })), // finds lost-reply
  wrapped: (id) => update(id, adding), // finds lost-reply
};
exports.readers = {
  dropsKey: async () => (await scan({ TableName })).Items, // finds short-page
  getsNoKey: () => scanItems({ TableName }),
  whole: () => scan({ TableName }),
};
exports.writers = {};
