// Follows calls of Dynamoose and ElectroDB. A mapper always reads a reply's remainder, so what counts is whether the
// application reads it from the mapper's result. Noting the caller here also spares the trails of the mapper's promises.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { watch } = require("./remainders.cjs");
const { currentStack } = require("./stacks.cjs");
const { stackFromTrail } = require("./trails.cjs");

const MAPPER_FILE = /\/node_modules\/(dynamoose|electrodb)\//;
/** The methods that send requests, by the name of their module and then of their class. */
const METHODS = new Map([
  ["Model", { Model: ["get", "create", "update", "delete", "batchGet", "batchPut", "batchDelete"] }],
  ["Item", { Item: ["save", "delete"] }],
  ["ItemRetriever", { Query: ["exec"], Scan: ["exec"] }],
  ["entity", { Entity: ["go"] }],
]);

/** Has the running call of a mapper: its `method`, the `stack` of its caller, and its `unfinished` requests. */
const mapperCalls = new AsyncLocalStorage();
const patched = new WeakSet();

/** Returns the call for which a mapper runs with this stack. There is none in the application's validator or the like. */
function mapperCallFor(stack) {
  const call = mapperCalls.getStore();
  return !stack.isDirect || stack.first.definition === call?.stack?.first?.definition ? call : undefined;
}

/** Calls a mapper's method through `invoke`, and watches what it gives to its promise or callback. */
function followCall(method, given, invoke) {
  const stack = currentStack();
  if (mapperCallFor(stack)) return invoke(given);
  const call = { method, stack: stack.isDirect ? stack : stackFromTrail(), unfinished: [] };
  const isBounded = method === "go" && given[2]?.count !== undefined; // ElectroDB reads on until it has that many
  const watched = (result) => watch(result, call.unfinished, isBounded);
  const callback = given.at(-1);
  if (typeof callback === "function") {
    const whenDone = (...outcome) => {
      watched(outcome[1]);
      return mapperCalls.run(undefined, callback, ...outcome);
    };
    return mapperCalls.run(call, invoke, [...given.slice(0, -1), whenDone]);
  }
  const result = mapperCalls.run(call, invoke, given);
  return result?.then ? result.then(watched) : result;
}

/** Patches the module that the file `from` has loaded as `name`, if it has a mapper's methods. */
function patchMapper(exported, name, from) {
  if (!MAPPER_FILE.test(from)) return;
  for (const [className, methods] of Object.entries(METHODS.get(name.split("/").pop()) ?? {})) {
    const prototype = className in Object(exported) && exported[className]?.prototype;
    if (!prototype || patched.has(prototype)) continue;
    patched.add(prototype);
    for (const method of methods.filter((each) => typeof prototype[each] === "function")) {
      const apply = (original, self, given) => followCall(method, given, (passed) => original.apply(self, passed));
      const value = new Proxy(prototype[method], { apply });
      Object.defineProperty(prototype, method, { value, writable: true, configurable: true });
    }
  }
}

module.exports = { mapperCallFor, mapperCalls, patchMapper };
