// Adds call sites and tests to `trizone run --check` for the AWS SDK for JavaScript v3. NODE_OPTIONS loads it into every
// Node process of the command. It labels each DynamoDB request with an Origin (model.py), and appends to a file how
// each test of Jest or Vitest ends and which remainders the code reads. A remainder is a reply's member that says that
// work remains, such as UnprocessedItems. The file runs as a copy beside its settings, which checked_program.py writes.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const fs = require("node:fs");
const http = require("node:http");
const Module = require("node:module");
const path = require("node:path");
const { fileURLToPath } = require("node:url");
const { stripVTControlCharacters } = require("node:util");
const { threadId } = require("node:worker_threads");

const { root, events, planned } = JSON.parse(fs.readFileSync(path.join(__dirname, "hook.json"), "utf8"));
const REMAINDERS = ["UnprocessedItems", "UnprocessedKeys", "LastEvaluatedKey", "NextToken"];
const TEST_CODE = /(^|\/)(tests?|testing|spec|__tests__|__mocks__)\/|[.\-_](test|spec)\.\w+$|(^|\/)test(-[^/]*)?\.\w+$/;
const FRAME = /^\s*at (?:async )?(?:(.*?) \()?((?:file:\/\/)?\/.*?):(\d+):\d+\)?$/;
const NAME_MAX = 300;
const STACKS_MAX = 10_000;

const origins = new AsyncLocalStorage();
const patched = new WeakSet();
const knownCallers = new Map();
const stringify = JSON.stringify;
let requests = 0;
let current = { test: "", file: "" };

function note(event) {
  fs.appendFileSync(events, `${stringify(event)}\n`);
}

/** Classifies a test's error, with the names of `RecordedRun.outcome`. */
function failureKind(error) {
  const isAssertion = error?.matcherResult || /Assertion/.test(error?.name) || !error?.name;
  if (isAssertion) return "assertion";
  return ["TypeError", "ReferenceError"].includes(error.name) ? "crash" : "error";
}

function noteOutcome(test, errors) {
  const [error] = errors;
  const outcome = failureKind(error);
  const output = stripVTControlCharacters(String(error?.stack ?? error ?? "")).slice(0, 4000);
  note({ test, outcome: errors.length ? outcome : "passed", output });
}

/** Returns the current stack, as `prepare` formats it. */
function stackBy(prepare) {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Object.assign(Error, { prepareStackTrace: prepare, stackTraceLimit: 200 });
  try {
    return String(new Error().stack);
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

/** Returns the application's frames, innermost first, and those of the test. Source maps are slow, hence the cache. */
function callers() {
  const key = stackBy((_, frames) => frames.filter((each) => !each.getFileName()?.includes("/node_modules/")).join());
  if (knownCallers.size > STACKS_MAX) knownCallers.clear();
  if (!knownCallers.has(key)) knownCallers.set(key, callersIn(stackBy(Error.prepareStackTrace)));
  return knownCallers.get(key);
}

function callersIn(stack) {
  const application = [];
  const tests = [];
  const frames = stack.split("\n").map((each) => FRAME.exec(each)).filter(Boolean);
  for (const [, name = "", place, line] of frames) {
    const absolute = place.startsWith("file:") ? fileURLToPath(place) : place;
    if (absolute === __filename || absolute.includes("/node_modules/")) continue;
    const file = path.relative(root, absolute);
    const isTest = tests.length || file === current.file || TEST_CODE.test(file);
    (isTest ? tests : application).push({ file, line: Number(line), function: name.split(" ")[0].split(".").pop() });
  }
  return { application, tests };
}

/** Returns the Origin of the SDK call that is on the stack now. */
function originOfCall() {
  followVitest();
  const { application, tests } = callers();
  const places = tests.map((each) => `${each.file}:${each.line}`);
  const test = current.file ? current.test : (places.at(-1) ?? "");
  if (!application.length) return { test };
  const entry = application.at(-1);
  const call = places.length ? places[0] : "";
  const request = `${process.pid}.${threadId}.${requests++}`;
  return { test, ...application[0], call, entry: `${entry.file}:${entry.function}`, request };
}

/** Makes the members that say what remains report their first reading. */
function watch(reply, request) {
  for (const name of REMAINDERS.filter((each) => Object.keys(reply?.[each] ?? {}).length)) {
    let value = reply[name];
    let isRead = false;
    note({ request, looked: false });
    const get = () => {
      if (!isRead) {
        isRead = true;
        note({ request, looked: true });
      }
      return value;
    };
    Object.defineProperty(reply, name, { get, set: (other) => (value = other), enumerable: true, configurable: true });
  }
  return reply;
}

/** Makes the SDK's clients record each call's origin, which the patch of `http.request` below sends as a header. */
function patchClients(exported) {
  for (const client of [exported?.DynamoDBClient, exported?.DynamoDBDocumentClient]) {
    const prototype = client?.prototype;
    if (!prototype || patched.has(prototype) || client._isMockFunction) continue;
    patched.add(prototype);
    const base = Object.getPrototypeOf(prototype);
    prototype.send = function (...given) {
      const origin = originOfCall();
      const reply = origins.run(origin, () => base.send.apply(this, given));
      return origin.request && reply?.then ? reply.then((output) => watch(output, origin.request)) : reply;
    };
  }
}

const request = http.request;
http.request = function (...given) {
  const sent = request.apply(this, given);
  const origin = origins.getStore();
  if (origin && !sent.headersSent && sent.hasHeader("x-amz-target")) {
    const escape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
    sent.setHeader("x-trizone-origin", stringify(origin).replace(/[^ -~]/g, escape));
  }
  return sent;
};
Module.syncBuiltinESMExports();

/** Returns a unique name for a test. `known` counts how often each name has occurred. */
function testName(file, names, known) {
  const name = Buffer.from([file, ...names].join(" > ").slice(0, NAME_MAX)).toString(); // without lone surrogates
  known.set(name, (known.get(name) ?? 0) + 1);
  return known.get(name) > 1 ? `${name} (${known.get(name)})` : name;
}

/** Follows the tests of one Jest file. A rerun skips those after its last planned one, since no earlier one needs them. */
function followJest(environment, testPath) {
  const file = path.relative(root, testPath);
  const known = new Map();
  const handleTestEvent = environment.handleTestEvent?.bind(environment);
  const awaited = planned && new Set(planned.filter((each) => each.startsWith(`${file} > `)));
  current = { test: "", file, isNeeded: awaited?.size !== 0 };
  environment.handleTestEvent = (event, state) => {
    if (event.name === "test_start") {
      const names = [];
      for (let each = event.test; each.parent; each = each.parent) names.unshift(each.name);
      current = { test: testName(file, names, known), file };
      if (awaited?.size === 0) event.test.mode = "skip";
      awaited?.delete(current.test);
    } else if (event.name === "test_fn_success" || event.name === "test_fn_failure") {
      current = { ...current, ended: current.test, test: "" }; // what follows is its cleaning up
    } else if (event.name === "test_done") {
      noteOutcome(current.ended ?? current.test, event.test.errors.map((each) => (Array.isArray(each) ? each[0] : each)));
      current = { test: "", file };
    }
    return handleTestEvent?.(event, state);
  };
}

/** Hooks into Jest's loader, because Jest loads modules itself, once for each test file. */
function patchJest(Runtime) {
  if (!Runtime?.prototype?.requireModule || patched.has(Runtime)) return;
  patched.add(Runtime);
  const { requireModule } = Runtime.prototype;
  Runtime.prototype.requireModule = function (from, name, ...rest) {
    if (this._environment && this._testPath && !patched.has(this._environment)) {
      patched.add(this._environment);
      followJest(this._environment, this._testPath);
    }
    const skip = this._environment?.global?.test?.skip;
    if (from === this._testPath && name === undefined && current.isNeeded === false && skip) return skip("not needed", () => {});
    const exported = requireModule.call(this, from, name, ...rest);
    if (isSdk(name ?? from)) patchClients(exported);
    return exported;
  };
}

const vitestNames = new WeakMap();
const vitestKnown = new Map();

/** Sets `current` to the running test, which Vitest keeps in a global variable. */
function followVitest() {
  const { current: task, filepath } = globalThis.__vitest_worker__ ?? {};
  if (!filepath) return;
  const file = path.relative(root, filepath);
  if (task?.type === "test" && !vitestNames.has(task)) {
    const names = [];
    for (let each = task; each && !each.filepath; each = each.suite) names.unshift(each.name);
    vitestNames.set(task, testName(file, names, vitestKnown));
    (task.onFinished ??= []).push(() => noteOutcome(vitestNames.get(task), task.result?.errors ?? []));
  }
  current = { test: (task && vitestNames.get(task)) ?? "", file };
}

const isSdk = (name) => /@aws-sdk[/+](client|lib)-dynamodb($|.*\/dist-cjs\/index\.js$)/.test(name);
const load = Module._load;
Module._load = function (name, ...rest) {
  const exported = load.call(this, name, ...rest);
  if (isSdk(name)) patchClients(exported);
  else if (/(^|\/)jest-runtime($|\/build\/index\.js$)/.test(name)) patchJest(exported?.default ?? exported);
  return exported;
};
