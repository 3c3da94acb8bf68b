// Makes this worker's dynalite server pass every request on to Trizone. Like dynalite, it is empty after each start.
const { once } = require("events");
const http = require("http");
const server = require("jest-dynalite/dist/db").dynaliteInstance;

const url = `${process.env.AWS_ENDPOINT_URL_DYNAMODB}/key/worker-${process.env.JEST_WORKER_ID}/region/us-east-1`;
let reset;
server.on("close", () => (reset = undefined));
server.removeAllListeners("request").on("request", async (request, response) => {
  reset ??= once(http.request(`${url}/trizone/reset`, { method: "PUT" }).end(), "close");
  await reset;
  const relay = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
  const onward = http.request(url, { method: "POST", headers: request.headers }, relay);
  request.pipe(onward).on("error", () => response.destroy());
});
