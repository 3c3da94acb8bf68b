// Writes 200 items of VALUE_BYTES with the JavaScript SDK's default retries. Argument: the endpoint.
import { DynamoDBClient, PutItemCommand } from '@aws-sdk/client-dynamodb'

const client = new DynamoDBClient({
  endpoint: process.argv[2],
  region: 'us-east-1',
  credentials: { accessKeyId: 'any', secretAccessKey: 'any' },
})
for (let number = 0; number < 200; number++) {
  const Item = { p: { S: String(number) }, v: { S: 'x'.repeat(Number(process.env.VALUE_BYTES)) } }
  await client.send(new PutItemCommand({ TableName: 'throttled', Item }))
}
