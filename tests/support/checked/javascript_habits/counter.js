// Counters whose tests run concurrently, and use snapshots and a mock of the file system.
const { DynamoDB } = require("@aws-sdk/client-dynamodb");

const client = new DynamoDB();
const TableName = "counters";
const adding = { TableName, UpdateExpression: "ADD n :one", ExpressionAttributeValues: { ":one": { N: "1" } } };

async function countStart() {
  await client.updateItem({ ...adding, Key: { id: { S: "starts" } } }); // only beforeAll comes here
}

async function countVisit() {
  await client.updateItem({ ...adding, Key: { id: { S: "visits" } } }); // finds lost-reply
}

async function countSale() {
  await client.updateItem({ ...adding, Key: { id: { S: "sales" } } }); // finds lost-reply
}

module.exports = { TableName, client, countSale, countStart, countVisit };
