// Reads stacks. A stack here has the frames of the `application` and those of the `tests`, innermost first, and none of
// libraries. It `isDirect` if its first frame is making the call right now, and is not merely waiting for a promise.
"use strict";
const path = require("node:path");
const { fileURLToPath } = require("node:url");
const { settings } = require("./channel.cjs");
const { currentTest } = require("./tests.cjs");

const TEST_CODE = new RegExp(settings.testCode);
const EXCLUDED = new Set(settings.excluded);
const FRAME = /^\s*at (?:async )?(?:(.*?) \()?((?:file:\/\/)?\/.*?):(\d+):(\d+)\)?$/;
const FRAMES_MAX = 200;
const STACKS_MAX = 10_000;

const knownStacks = new Map(); // source maps are slow

/** Returns an error that holds the current stack. That is cheap until the stack is read. */
function snapshot(framesMax = FRAMES_MAX) {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, "stackTraceLimit", framesMax); // an assignment would throw if a program has frozen Error
  const error = new Error();
  Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  return error;
}

/** Returns V8's frames of a snapshot. */
function rawFrames(error) {
  const { prepareStackTrace } = Error;
  if (!Reflect.set(Error, "prepareStackTrace", (_, frames) => frames)) return [];
  try {
    return Array.isArray(error.stack) ? error.stack : [];
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
}

function isOwnFile(file) {
  return /^(file:|\/)/.test(file) && !file.startsWith(`${__dirname}/`) && !file.includes("/node_modules/");
}

function isOwnFrame(raw) {
  return isOwnFile(raw?.getFileName() ?? "");
}

/** Returns the stack for V8's frames. `format` gives them as text, with source maps applied. */
function stackOf(raw, format) {
  const { file } = currentTest();
  const key = [file, ...raw.map((each) => (isOwnFrame(each) ? each : ""))].join();
  if (knownStacks.size > STACKS_MAX) knownStacks.clear();
  if (!knownStacks.has(key)) knownStacks.set(key, parsedStack(raw, String(format()), file));
  return knownStacks.get(key);
}

function parsedStack(raw, text, testFile) {
  const application = [];
  const tests = [];
  const lines = text.split("\n").filter((each) => /^\s*at /.test(each));
  for (const [index, described] of lines.entries()) {
    const [, name = "", place = "", line, column] = FRAME.exec(described) ?? [];
    if (!isOwnFile(place)) continue;
    const file = path.relative(settings.root, place.startsWith("file:") ? fileURLToPath(place) : place);
    const isTest = tests.length || file === testFile || TEST_CODE.test(file) || EXCLUDED.has(file);
    const [own, caller] = raw.slice(index, index + 2);
    (isTest ? tests : application).push({
      file,
      line: Number(line),
      column: Number(column),
      function: name.split(" ")[0].split(".").pop(),
      definition: `${file}:${own?.getEnclosingLineNumber?.()}:${own?.getEnclosingColumnNumber?.()}`,
      isWaiting: Boolean(own?.isAsync()),
      isCalledByNext: isOwnFrame(caller) && !caller.isAsync(),
    });
  }
  const first = application[0] ?? tests[0];
  return { application, tests, first, isDirect: Boolean(first) && !first.isWaiting };
}

function formatted(raw) {
  return Error.prepareStackTrace?.(new Error(), raw) ?? raw.map((each) => `at ${each}`).join("\n");
}

/** Returns the current stack. */
function currentStack() {
  const raw = rawFrames(snapshot());
  if (!raw.length) return stackOf(raw, () => "");
  const twin = Error.prepareStackTrace ? undefined : snapshot(); // an older Node applies source maps only to an error
  return stackOf(raw, () => twin?.stack ?? formatted(raw));
}

/** Returns whether the application or a test was running when the snapshot was taken. */
function isDirectSnapshot(error) {
  return rawFrames(error).some((each) => isOwnFrame(each) && !each.isAsync());
}

/** Returns the stack of a snapshot. */
function earlierStack(error) {
  const raw = rawFrames(error);
  return stackOf(raw, () => formatted(raw));
}

module.exports = { currentStack, earlierStack, isDirectSnapshot, snapshot };
