// The program of a JavaScript handler's process: it takes events from Lambda's Runtime API, until it is killed.

import { spawnSync } from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";

const { env } = process;
const base = `http://${env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/`;
const agent = new http.Agent({ keepAlive: true });
const send = http.request; // a handler may replace it, to trace or to mock its own requests
let errorRoute = "init/error";

function request(route, body) {
  return new Promise((resolve) => {
    const lost = () => process.exit(1);
    send(base + route, { agent, method: body === undefined ? "GET" : "POST" }, (response) => {
      const chunks = [];
      response.on("data", (chunk) => chunks.push(chunk)).on("error", lost);
      response.on("end", () => resolve({ headers: response.headers, body: Buffer.concat(chunks).toString() }));
    })
      .on("error", lost)
      .end(body);
  });
}

function described(error, type) {
  if (!(error instanceof Error)) {
    return JSON.stringify({ errorType: type ?? typeof error, errorMessage: String(error) });
  }
  const heading = String(error).split("\n");
  const isUseful = (line) => line && !heading.includes(line) && !/node_runner\.mjs|node:internal|Promise \(<anon/.test(line);
  const stackTrace = String(error.stack ?? "").split("\n").filter(isUseful);
  const errorMessage = error.message.split("\nRequire stack:")[0];
  return JSON.stringify({ errorType: type ?? error.name, errorMessage, stackTrace });
}

async function fail(error, type) {
  if (errorRoute) await request(errorRoute, described(error, type));
  else console.error(error);
  process.exit(1);
}

async function load() {
  const [stem, ...names] = path.basename(env._HANDLER).split(".");
  const start = path.resolve(path.dirname(env._HANDLER), stem);
  const file = [".js", ".mjs", ".cjs"].map((suffix) => start + suffix).find(fs.existsSync) ?? `${start}.js`;
  const module = await import(pathToFileURL(file)).catch((error) => {
    if (error instanceof SyntaxError && !error.stack.includes(file)) {
      // For an ES module, only Node's own report has the line.
      error.stack = `${spawnSync(process.execPath, ["--check", file]).stderr}`.split("\n\n")[0] || error.stack;
    }
    throw error;
  });
  // Node finds only some exports of a CommonJS module by name.
  const exported = createRequire(file).cache[fs.realpathSync(file)]?.exports;
  const found = [module, exported].map((each) => names.reduce((object, name) => object?.[name], each));
  const handler = found.find((each) => typeof each === "function");
  return handler ?? fail(new Error(`${env._HANDLER} is undefined or not exported`), "Runtime.HandlerNotFound");
}

function call(handler, event, headers) {
  return new Promise((resolve, reject) => {
    const callback = (error, result) => (error === null || error === undefined ? resolve(result) : reject(error));
    const context = {
      awsRequestId: headers["lambda-runtime-aws-request-id"],
      invokedFunctionArn: headers["lambda-runtime-invoked-function-arn"],
      functionName: env.AWS_LAMBDA_FUNCTION_NAME,
      functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
      memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
      logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
      logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
      callbackWaitsForEmptyEventLoop: true,
      getRemainingTimeInMillis: () => Math.max(0, headers["lambda-runtime-deadline-ms"] - Date.now()),
      done: callback,
      succeed: resolve,
      fail: reject,
    };
    // As on Lambda, a handler that neither returns a promise nor calls back is done when it has nothing left to do.
    let whenIdle = () => resolve(null);
    process.removeAllListeners("beforeExit").once("beforeExit", () => whenIdle());
    const result = handler(event, context, callback);
    if (typeof result?.then === "function") {
      whenIdle = () => reject(new Error("The handler's promise was never settled"));
      result.then(resolve, reject);
    }
  });
}

async function main() {
  for (const stream of [process.stdout, process.stderr]) stream._handle?.setBlocking?.(true);
  process.on("uncaughtException", (error) => fail(error));
  process.on("unhandledRejection", (error) => fail(error, "Runtime.UnhandledPromiseRejection"));
  const handler = await load().catch((error) => {
    const isMissing = String(error?.code).endsWith("MODULE_NOT_FOUND");
    const type = error instanceof SyntaxError ? "Runtime.UserCodeSyntaxError" : undefined;
    return fail(error, isMissing ? "Runtime.ImportModuleError" : type);
  });
  for (;;) {
    errorRoute = "";
    const { headers, body } = await request("invocation/next");
    const route = `invocation/${headers["lambda-runtime-aws-request-id"]}/`;
    errorRoute = `${route}error`;
    const answer = await call(handler, JSON.parse(body), headers)
      .then((result) => [`${route}response`, JSON.stringify(result) ?? "null"])
      .catch((error) => [`${route}error`, described(error)]);
    await request(...answer);
  }
}

main();
