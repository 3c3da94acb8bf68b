// Finds the caller of any library that waits before it sends, by which time that caller may have left the stack.
// Each promise and timer gets a trail: a snapshot of the stack that has made it, and the trail of what was running then.
"use strict";
const { createHook, executionAsyncResource } = require("node:async_hooks");
const { earlierStack, isDirectSnapshot, snapshot } = require("./stacks.cjs");
const { testMarker } = require("./tests.cjs");

const TYPES = new Set(["PROMISE", "Timeout", "Immediate", "TickObject", "Microtask"]);
const FRAMES_MAX = 40;
const LENGTH_MAX = 100;
// A snapshot takes some microseconds, so their number is limited. Beyond it, a caller that has left is unknown.
const SNAPSHOTS_PER_TEST = 5000;
const SNAPSHOTS_PER_REQUEST = 300;

const trails = new WeakMap();
let allowance = 0;
let lastMarker;
let hook;

/** Returns the latest snapshot of the trail in which the application or a test was running. */
function directSnapshot(trail) {
  for (let each = trail; each; each = each.earlier) {
    if (isDirectSnapshot(each.error)) return each.error;
  }
  return undefined;
}

function leaveTrail(resource) {
  if (lastMarker !== testMarker()) {
    lastMarker = testMarker();
    allowance = SNAPSHOTS_PER_TEST;
  }
  if (allowance === 0) return;
  allowance -= 1;
  const earlier = trails.get(executionAsyncResource());
  if (earlier?.length >= LENGTH_MAX) {
    Object.assign(earlier, { error: directSnapshot(earlier) ?? earlier.error, earlier: undefined, length: 1 });
  }
  trails.set(resource, { error: snapshot(FRAMES_MAX), earlier, length: (earlier?.length ?? 0) + 1 });
}

/** Starts to leave trails, except while `isCallerKnown()`. */
function startTrails(isCallerKnown) {
  hook ??= createHook({
    init(_id, type, _trigger, resource) {
      if (TYPES.has(type) && !isCallerKnown()) leaveTrail(resource);
    },
  }).enable();
}

/** Allows the snapshots that lead to the next request. */
function extendAllowance() {
  allowance += SNAPSHOTS_PER_REQUEST;
}

/** Returns the stack with which the running library was called, or undefined. */
function stackFromTrail() {
  const error = directSnapshot(trails.get(executionAsyncResource()));
  return error && earlierStack(error);
}

module.exports = { extendAllowance, stackFromTrail, startTrails };
