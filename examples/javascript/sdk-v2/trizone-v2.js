const endpoint = new URL(process.env.AWS_ENDPOINT_URL_DYNAMODB).href; // throws outside `trizone run`
require("aws-sdk").config.update({ dynamodb: { endpoint }, dynamodbstreams: { endpoint } });
