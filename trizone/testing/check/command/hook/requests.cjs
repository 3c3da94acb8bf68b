// Gives each request of the SDK its Origin (model.py), and sends that as a header.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const http = require("node:http");
const { threadId } = require("node:worker_threads");
const { stringify } = require("./channel.cjs");
const { mapperCallFor, mapperCalls } = require("./mappers.cjs");
const { isUnfinished, watch } = require("./remainders.cjs");
const { currentStack } = require("./stacks.cjs");
const { currentTest } = require("./tests.cjs");
const { extendAllowance, stackFromTrail, startTrails } = require("./trails.cjs");
const { wrappersIn } = require("./wrappers.cjs");

const CALLERS_MAX = 30;
const CALLERS_BYTES_MAX = 8000; // the server takes 16 KiB of headers

const origins = new AsyncLocalStorage();
const patched = new WeakSet();
let requests = 0;

function headerText(value) {
  const escape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return stringify(value).replace(/[^ -~]/g, escape);
}

/** Returns the frames that have led to a request that is sent with the stack `now`, or undefined if they are unknown. */
function callingFrames(now, mapperCall) {
  if (now.isDirect) return now;
  const earlier = mapperCall ? mapperCall.stack : stackFromTrail();
  if (!earlier?.first) return now.application.length ? now : undefined;
  // A function that still waits is named by its `await`, to which users' comments and baselines refer.
  const application = earlier.application.map((frame) => {
    const waiting = now.application.find((each) => each.definition === frame.definition) ?? frame;
    return { ...frame, shown: waiting };
  });
  return { application, tests: now.tests.length ? now.tests : earlier.tests };
}

/** Returns the `origin` of a request with these frames, and what the test gets of its reply. */
function describeRequest(frames, mapperCall) {
  const running = currentTest();
  const request = `${process.pid}.${threadId}.${requests++}`;
  if (!frames) return { origin: { test: running.test, request, is_unknown: true } };
  const places = frames.tests.map((each) => `${each.file}:${each.line}`);
  const test = running.file ? running.test : (places.at(-1) ?? "");
  if (!frames.application.length) return { origin: { test } };
  const [site, ...outer] = frames.application.map((each) => each.shown ?? each);
  const entry = outer.at(-1) ?? site;
  const callers = outer.slice(0, CALLERS_MAX).map((each) => [each.file, each.line, each.function]);
  while (headerText(callers).length > CALLERS_BYTES_MAX) callers.pop();
  const { returners, forwarders, testGets } = wrappersIn(frames.application, mapperCall?.method);
  const origin = {
    test,
    file: site.file,
    line: site.line,
    function: site.function,
    call: places[0] ?? "",
    entry: `${entry.file}:${entry.function}`,
    request,
    callers,
    returners: Math.min(returners, callers.length),
    forwarders: Math.min(forwarders, callers.length),
  };
  return { origin, testGets };
}

/** Calls `send` with the request's origin at hand, and follows the remainder of its reply. */
function followRequest(send) {
  extendAllowance();
  const stack = currentStack();
  const mapperCall = mapperCallFor(stack);
  const { origin, testGets } = describeRequest(callingFrames(stack, mapperCall), mapperCall);
  const { request } = origin;
  const sending = origins.run(origin, send);
  if (!request || !sending?.then) return sending;
  return sending.then((reply) => {
    if (!isUnfinished(reply)) return reply;
    if (mapperCall) {
      mapperCall.unfinished.push({ request, testGets });
      return reply;
    }
    // `return client.send(batchWrite)` is how a function lets its caller wait, so that alone tells the caller nothing.
    const isOnlyAwaited = testGets === "result" && reply.UnprocessedItems;
    return watch(reply, [{ request, testGets: isOnlyAwaited ? "remainder" : testGets }]);
  });
}

/** Makes the SDK's clients record each call's origin. */
function patchClients(exported) {
  startTrails(() => origins.getStore() ?? mapperCalls.getStore());
  for (const client of [exported?.DynamoDBClient, exported?.DynamoDBDocumentClient]) {
    const prototype = client?.prototype;
    if (!prototype || patched.has(prototype) || client._isMockFunction) continue;
    patched.add(prototype);
    const base = Object.getPrototypeOf(prototype);
    if (Object.hasOwn(prototype, "send") || !base?.send) continue; // a test's own stand-in for the SDK
    prototype.send = function (...given) {
      return followRequest(() => base.send.apply(this, given));
    };
  }
}

/** Makes `http.request` send the recorded origin. */
function labelRequests() {
  const { request } = http;
  http.request = function (...given) {
    const sent = request.apply(this, given);
    const origin = origins.getStore();
    if (origin && !sent.headersSent && sent.hasHeader("x-amz-target")) {
      sent.setHeader("x-trizone-origin", headerText(origin));
    }
    return sent;
  };
}

module.exports = { labelRequests, patchClients };
