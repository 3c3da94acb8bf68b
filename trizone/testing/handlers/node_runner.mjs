// The program of a JavaScript handler's process: it takes events from Lambda's Runtime API, until it is killed.
// A call ends when it would in AWS's runtime interface client for Node.js.

import { spawnSync } from "node:child_process";
import fs from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";
import { Writable } from "node:stream";
import { pathToFileURL } from "node:url";
import { inspect, types } from "node:util";

import { bundle } from "./node_bundle.mjs";
import { installPaths, isMistakenForModule, relocated } from "./node_paths.mjs";
import { requireSource } from "./node_typescript.mjs";

const { env } = process;
const settings = JSON.parse(env._TRIZONE_RUNNER);
const base = `http://${env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/`;
const agent = new http.Agent({ keepAlive: true });
const send = http.request; // a handler may replace it, to trace or to mock its own requests
const { clearTimeout, setTimeout } = globalThis; // likewise
const require = createRequire(path.resolve("handler.js"));
const lacksCallbacks = /nodejs(\d+)/.exec(env.AWS_EXECUTION_ENV)?.[1] >= 24;
const NO_CALLBACKS = "Lambda has no callbacks from Node.js 24 on; write an async handler with at most two parameters.";
const BEFORE_TIMEOUT_MS = 250;
let errorRoute = "init/error"; // where a fatal error is posted; "" between calls
let posting; // the request that posts the latest call's answer
let failing; // after a fatal error: the last request before the exit
let whenIdle; // called when the event loop has no more work
let hasExplained; // see explainWait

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

// Returns an error as Lambda's JSON, without this program's own frames.
function described(error, type) {
  if (!(error instanceof Error || types.isNativeError(error))) {
    const errorMessage = typeof error === "string" ? error : inspect(error, { breakLength: Infinity });
    return JSON.stringify({ errorType: type ?? typeof error, errorMessage });
  }
  const heading = String(error).split("\n");
  const isOurs = (line) => /node_(runner|paths|bundle|typescript)\.mjs|node:internal|Promise \(<anon/.test(line);
  const stackTrace = String(error.stack ?? "").split("\n").filter((line) => line && !heading.includes(line) && !isOurs(line));
  const errorMessage = String(error.message).split("\nRequire stack:")[0];
  return JSON.stringify({ errorType: type ?? error.name, errorMessage, stackTrace });
}

const named = (name, message) => Object.assign(new Error(message), { name });

// Ends the process. The result of a call that has ended stands.
function fail(error, type) {
  if (!errorRoute) console.error(error);
  failing ??= Promise.resolve(errorRoute ? request(errorRoute, described(error, type)) : posting);
  return failing.then(() => process.exit(1));
}

// Returns the module's exports in both forms, because Node finds only some exports of CommonJS by name.
async function exportsOf(file) {
  if (isMistakenForModule(file) || !path.extname(file)) return [require(file)];
  const module = await import(pathToFileURL(file)).catch((error) => {
    if (error instanceof SyntaxError && !error.stack.includes(file)) {
      // For an ES module, only Node's own report has the line.
      error.stack = `${spawnSync(process.execPath, ["--check", file]).stderr}`.split("\n\n")[0] || error.stack;
    }
    throw error;
  });
  return [module, require.cache[fs.realpathSync(file)]?.exports];
}

// Resolves a file or folder that has exactly the module's name, which Lambda tries first.
function requiredFile(start) {
  try {
    return fs.existsSync(start) ? require.resolve(start) : undefined;
  } catch {
    return undefined;
  }
}

// Loads the handler's module, after compiling it if necessary. Returns a list of the forms of its exports.
async function loadModule(stem) {
  const start = relocated(path.resolve(path.dirname(env._HANDLER), stem));
  const file = [".js", ".mjs", ".cjs"].map((suffix) => start + suffix).find((each) => fs.existsSync(each));
  if (!settings.bundle) return exportsOf(requiredFile(start) ?? file ?? require.resolve(stem));
  const { entry, options, typescript } = settings.bundle;
  if (typescript) return [requireSource(settings.bundle)];
  if (entry === file && !options.define && !options.alias && !options.inject) {
    try {
      return await exportsOf(file); // unbundled, each file keeps its own __dirname
    } catch {
      // It may rely on the bundler. Any other error comes again.
    }
  }
  const unbundled = (error) => {
    if (file !== entry) throw error;
    console.warn(`Warning: ${file} runs as it is, because esbuild cannot bundle it: ${error.message}`);
    return exportsOf(file).catch(() => Promise.reject(error));
  };
  return bundle(settings.bundle).then(exportsOf, unbundled);
}

async function load() {
  const [stem, ...names] = path.basename(env._HANDLER).split(".");
  const found = (await loadModule(stem)).map((each) => names.reduce((object, name) => object?.[name], each));
  const handler = found.find((each) => typeof each === "function");
  if (!handler) {
    const why = found.some(Boolean) ? "is not a function" : "is undefined or not exported";
    throw named("Runtime.HandlerNotFound", `${env._HANDLER} ${why}`);
  }
  if (lacksCallbacks && handler.length >= 3) throw named("Runtime.CallbackHandlerDeprecated", NO_CALLBACKS);
  return handler;
}

function contextOf(headers) {
  return {
    awsRequestId: headers["lambda-runtime-aws-request-id"],
    invokedFunctionArn: headers["lambda-runtime-invoked-function-arn"],
    functionName: env.AWS_LAMBDA_FUNCTION_NAME,
    functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
    memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
    logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
    logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
    getRemainingTimeInMillis: () => headers["lambda-runtime-deadline-ms"] - Date.now(),
  };
}

function explainWait() {
  if (hasExplained) return;
  hasExplained = true;
  const pending = [...new Set(process.getActiveResourcesInfo?.())].filter((kind) => kind !== "PipeWrap");
  console.warn(
    `Warning: The handler has called back, but on Lambda the call lasts until nothing is pending (${pending.join(", ")}).`,
    "End that work, or set context.callbackWaitsForEmptyEventLoop = false.",
  );
}

// Calls `end` once the work that is pending after a callback is done. Returns the timer that explains a timeout.
function awaitPendingWork(context, end) {
  whenIdle = end;
  return setTimeout(explainWait, Math.max(1, context.getRemainingTimeInMillis() - BEFORE_TIMEOUT_MS)).unref();
}

// Calls the handler. The first answer counts, whether it comes from the promise, the callback or the context.
function call(handler, event, context) {
  let isAnswered = false;
  let timer;
  return new Promise((resolve, reject) => {
    const answering = (succeed) => (error, result) => {
      if (isAnswered) return;
      isAnswered = true;
      if (error === null || error === undefined) succeed(result);
      else reject(error);
    };
    const done = answering(resolve);
    const succeed = (result) => done(null, result);
    const failed = (error) => done(error ?? "handled");
    const callback = answering((result) => {
      if (context.callbackWaitsForEmptyEventLoop) timer = awaitPendingWork(context, () => resolve(result));
      else resolve(result);
    });
    const unsettled = () => failed(named("Runtime.NodeJsExit", "The handler's promise was never settled"));
    whenIdle = handler.constructor.name === "AsyncFunction" || lacksCallbacks ? unsettled : () => succeed(null);
    if (!lacksCallbacks) Object.assign(context, { done, succeed, fail: failed, callbackWaitsForEmptyEventLoop: true });
    try {
      const result = lacksCallbacks ? handler(event, context) : handler(event, context, callback);
      if (typeof result?.then === "function") result.then(succeed, failed);
      else if (lacksCallbacks) succeed(result); // before Node.js 24, Lambda ignores a result that is no promise
    } catch (error) {
      failed(error);
    }
  }).finally(() => {
    clearTimeout(timer);
    isAnswered = true;
    whenIdle = undefined;
  });
}

function prepareProcess() {
  delete env._TRIZONE_RUNNER;
  env.AWS_EXECUTION_ENV ??= `AWS_Lambda_nodejs${parseInt(process.versions.node)}.x`;
  for (const stream of [process.stdout, process.stderr]) stream._handle?.setBlocking?.(true);
  process.on("uncaughtException", (error) => fail(error));
  process.on("unhandledRejection", (error) => fail(error, "Runtime.UnhandledPromiseRejection"));
  process.on("beforeExit", () => whenIdle && setImmediate(whenIdle));
  // A file may have a streaming handler next to this one. Nobody reads a trigger's response stream.
  const discarding = () => Object.assign(new Writable({ write: (_, __, next) => next() }), { setContentType() {} });
  globalThis.awslambda ??= {
    streamifyResponse: (handler) => async (event, context) => void (await handler(event, discarding(), context)),
    HttpResponseStream: { from: (stream) => stream },
  };
  installPaths(settings);
}

async function main() {
  prepareProcess();
  const handler = await load().catch((error) => {
    const isMissing = String(error?.code).endsWith("MODULE_NOT_FOUND");
    const type = error instanceof SyntaxError ? "Runtime.UserCodeSyntaxError" : undefined;
    return fail(error, isMissing ? "Runtime.ImportModuleError" : type);
  });
  errorRoute = "";
  while (!failing) {
    const { headers, body } = await request("invocation/next");
    const route = `invocation/${headers["lambda-runtime-aws-request-id"]}/`;
    errorRoute = `${route}error`;
    env._X_AMZN_TRACE_ID = headers["lambda-runtime-trace-id"];
    const answer = await call(handler, JSON.parse(body), contextOf(headers))
      .then((result) => [`${route}response`, JSON.stringify(result) ?? "null"])
      .catch((error) => [`${route}error`, described(error)]);
    errorRoute = "";
    if (!failing) {
      posting = request(...answer);
      await posting;
    }
  }
}

main();
