if (process.env.AWS_ENDPOINT_URL_DYNAMODB) require("./trizone.cjs");

module.exports = {
  basePort: 8000,
  tables: [
    {
      TableName: "orders",
      KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
      AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
      BillingMode: "PAY_PER_REQUEST",
      data: [{ id: "first" }],
    },
  ],
};
