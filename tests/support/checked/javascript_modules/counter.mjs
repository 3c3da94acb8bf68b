// An ES module with one bug. Each copy uses the table that is named like its folder.
import { basename } from "node:path";
import { DynamoDB } from "@aws-sdk/client-dynamodb";

export const client = new DynamoDB();
export const TableName = basename(process.cwd());
const adding = { TableName, UpdateExpression: "ADD n :one", ExpressionAttributeValues: { ":one": { N: "1" } } };

export async function count(id) {
  await client.updateItem({ ...adding, Key: { id: { S: id } } }); // finds lost-reply
}
