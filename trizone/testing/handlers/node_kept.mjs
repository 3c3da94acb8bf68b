// Tells the timers and connections that a handler keeps open from the work that is pending after its callback.
//
// After a handler's callback, node_runner.mjs waits until the event loop is idle, as Lambda does. A resource that is
// kept open on purpose, such as a connection pool, would prevent that, so this module releases it with `unref`.
//
// A resource counts as kept if it is an interval or connection that is older than the call, or if it has the same
// origin as one that was still open at an earlier call's timeout. A connection that waits for a reply is pending work
// all the same.

import { createHook } from "node:async_hooks";

const open = new Map(); // by async id: each resource, with the stack trace of its creation
const released = new Set(); // the resources on which this module has called `unref`
const keptOrigins = new Set();
const unansweredOrigins = new Set(); // the kept origins whose connections never got their reply
const answeredBytes = new WeakMap(); // by socket: how much it had written when it last read

// Starts to record the resources that can keep the event loop alive.
export function trackResources() {
  createHook({
    init(id, type, _, resource) {
      if (type === "TLSWRAP" || resource.hasRef) open.set(id, { type, resource, trace: new Error() });
    },
    before(id) {
      const resource = open.get(id)?.resource;
      const socket = resource?._parent ?? resource; // TLS reads for the socket below it
      if (socket?.bytesRead) answeredBytes.set(socket, socket.bytesWritten);
    },
    destroy: (id) => open.delete(id),
  }).enable();
}

// Returns a resource's origin: its type, its delay if it is a timer, and the line of code that has created it.
function originOf(entry) {
  if (entry.origin) return entry.origin;
  const isUserCode = (line) => !/node:|node_kept\.mjs/.test(line);
  const frames = `${entry.trace.stack}`.split("\n").slice(1);
  entry.origin = [entry.type, entry.resource._idleTimeout, frames.find(isUserCode)].join();
  return entry.origin;
}

// Returns the entries that keep the event loop alive, or would if they were not released.
const holding = () => [...open.values()].filter(({ resource }) => resource.hasRef?.() || released.has(resource));
const awaitsReply = ({ resource }) => resource.bytesWritten > (answeredBytes.get(resource) ?? 0);

// Notes what is open as a call begins, and forgets the origins of what has ended after all.
export function beginCall() {
  const entries = holding();
  for (const entry of entries) entry.isOld = entry.type !== "Timeout" || Boolean(entry.resource._repeat);
  for (const origins of [keptOrigins, unansweredOrigins]) {
    for (const origin of origins) if (!entries.some((entry) => originOf(entry) === origin)) origins.delete(origin);
  }
}

// Lets the event loop become idle despite what is kept. Returns whether something that it had released is busy again.
export function releaseKept() {
  let isBusyAgain = false;
  for (const entry of holding()) {
    const isKept = entry.isOld || (keptOrigins.size > 0 && keptOrigins.has(originOf(entry)));
    if (isKept && (!awaitsReply(entry) || unansweredOrigins.has(originOf(entry)))) {
      released.add(entry.resource);
      entry.resource.unref();
    } else if (released.delete(entry.resource)) {
      isBusyAgain = true;
      entry.resource.ref();
    }
  }
  return isBusyAgain;
}

// Counts all that is open now as kept.
export function keepAll() {
  for (const entry of holding()) {
    keptOrigins.add(originOf(entry));
    if (awaitsReply(entry)) unansweredOrigins.add(originOf(entry));
  }
}

// Undoes `releaseKept`, because the next call may wait for these. Returns whether there were any.
export function holdKept() {
  const hadAny = released.size > 0;
  for (const resource of released) resource.ref();
  released.clear();
  return hadAny;
}
