// Notes what becomes of remainders. A remainder is a result's member that says that work remains.
"use strict";
const { note } = require("./channel.cjs");

const IN_REPLIES = ["UnprocessedItems", "UnprocessedKeys", "LastEvaluatedKey", "NextToken"];
const IN_MAPPERS = ["lastKey", "unprocessedItems", "unprocessedKeys", "cursor", "unprocessed"];
const REMAINDERS = [...IN_REPLIES, ...IN_MAPPERS];

/** Returns whether the SDK's reply says that work remains. */
function isUnfinished(reply) {
  return IN_REPLIES.some((name) => Object.keys(reply?.[name] ?? {}).length);
}

/**
 * Makes the result's remainders report their first reading, and returns it. It stems from the `unfinished` requests,
 * each of which has its id in `request`, and in `testGets` what wrappers.cjs knows about its way to the test.
 */
function watch(result, unfinished, isHandled = false) {
  if (!unfinished.length || !result || typeof result !== "object") return result;
  const names = REMAINDERS.filter((name) => Object.getOwnPropertyDescriptor(result, name)?.configurable);
  let looked = isHandled;
  const report = () => {
    for (const { request, testGets } of unfinished) {
      const returned = names.length > 0 && (testGets === "result" || (testGets === "remainder" && looked));
      note({ request, looked, returned });
    }
  };
  report();
  for (const name of names) {
    let value = result[name];
    const get = () => {
      if (!looked) {
        looked = true;
        report();
      }
      return value;
    };
    Object.defineProperty(result, name, { get, set: (other) => (value = other), enumerable: true, configurable: true });
  }
  return result;
}

module.exports = { REMAINDERS, isUnfinished, watch };
