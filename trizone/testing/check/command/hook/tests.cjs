// Follows the tests of Jest and Vitest: which one is running, and how it ends. The requests of a file's concurrent tests
// cannot be told apart, so these count as one test.
"use strict";
const path = require("node:path");
const { stripVTControlCharacters } = require("node:util");
const { note, settings } = require("./channel.cjs");

const { root, planned } = settings;
const NAME_MAX = 300;
const OUTPUT_MAX = 4000;

const patched = new WeakSet();
const failed = new Set();
let current = { test: "", file: "" };

/** Classifies a test's error, with the names of `RecordedRun.outcome`. */
function failureKind(error) {
  const isAssertion = error?.matcherResult || /Assertion/.test(error?.name) || !error?.name;
  if (isAssertion) return "assertion";
  return ["TypeError", "ReferenceError"].includes(error.name) ? "crash" : "error";
}

/** Returns the text of a test's error. Its first line says what has failed. */
function failureText(error) {
  const text = stripVTControlCharacters(String(error?.stack ?? error?.message ?? error ?? ""));
  if (error?.stack) return text;
  // Jest replaces an error of node:assert by a message of several paragraphs, which ends with the stack.
  const [summary] = text.split(/\n\s*(?:Difference:|at )/);
  const message = /\nMessage:\n(.*)/s.exec(summary)?.[1] ?? summary;
  return `${message.trim().replace(/\s+/g, " ")}\n${text}`;
}

/** Notes how a test has ended, unless another of the same concurrent tests has failed. */
function noteOutcome(test, errors) {
  if (failed.has(test)) return;
  if (errors.length) failed.add(test);
  const [error] = errors;
  const output = Buffer.from(failureText(error).slice(0, OUTPUT_MAX)).toString(); // without lone surrogates
  note({ test, outcome: errors.length ? failureKind(error) : "passed", output });
}

/** Returns a unique name for a test. `known` counts how often each name has occurred. */
function testName(file, names, known) {
  const name = Buffer.from([file, ...names].join(" > ").slice(0, NAME_MAX)).toString(); // without lone surrogates
  known.set(name, (known.get(name) ?? 0) + 1);
  return known.get(name) > 1 ? `${name} (${known.get(name)})` : name;
}

function concurrentName(file) {
  return `${file} > concurrent tests`;
}

function jestErrors(test) {
  return test.errors.map((each) => (Array.isArray(each) ? each[0] : each));
}

/** Follows the tests of one Jest file. A rerun skips those after its last planned one, since no earlier one needs them. */
function followJest(environment, testPath) {
  const file = path.relative(root, testPath);
  const known = new Map();
  const handleTestEvent = environment.handleTestEvent?.bind(environment);
  const awaited = planned && new Set(planned.filter((each) => each.startsWith(`${file} > `)));
  current = { test: "", file, isNeeded: awaited?.size !== 0 };
  environment.handleTestEvent = (event, state) => {
    if (event.test?.concurrent || event.name === "concurrent_tests_start") {
      if (current.test !== concurrentName(file)) current = { test: concurrentName(file), file };
      if (event.name === "test_done") noteOutcome(current.test, jestErrors(event.test));
    } else if (event.name === "hook_start" && event.hook.type.endsWith("All")) {
      current = { test: "", file };
    } else if (event.name === "test_start") {
      const names = [];
      for (let each = event.test; each.parent; each = each.parent) names.unshift(each.name);
      current = { test: testName(file, names, known), file };
      if (awaited?.size === 0) event.test.mode = "skip";
      awaited?.delete(current.test);
    } else if (event.name === "test_fn_success" || event.name === "test_fn_failure") {
      current = { ...current, ended: current.test, test: "" }; // what follows is its cleaning up
    } else if (event.name === "test_done") {
      noteOutcome(current.ended ?? current.test, jestErrors(event.test));
      current = { test: "", file };
    }
    return handleTestEvent?.(event, state);
  };
}

/** Hooks into Jest's loader, because Jest loads modules itself, once for each test file. */
function patchJest(Runtime, patchModule) {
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
    patchModule(exported, name ?? from, from);
    return exported;
  };
}

const vitestNames = new WeakMap();
const vitestKnown = new Map();

/** Returns the running tests. Vitest's current task is the latest to begin, or its suite once any has ended. */
function runningVitestTests(task) {
  if (task?.type === "test" && !task.concurrent) return [task];
  const testsIn = (each) => each.tasks?.flatMap(testsIn) ?? [each];
  return task ? testsIn(task.file ?? task).filter((each) => each.concurrent && each.result?.state === "run") : [];
}

/** Sets `current` to the running test, which Vitest keeps in a global variable. */
function followVitest() {
  const { current: latest, filepath } = globalThis.__vitest_worker__ ?? {};
  if (!filepath) return;
  const file = path.relative(root, filepath);
  const running = runningVitestTests(latest);
  for (const task of running.filter((each) => !vitestNames.has(each))) {
    const names = [];
    for (let each = task; each && !each.filepath; each = each.suite) names.unshift(each.name);
    vitestNames.set(task, task.concurrent ? concurrentName(file) : testName(file, names, vitestKnown));
    (task.onFinished ??= []).push(() => noteOutcome(vitestNames.get(task), task.result?.errors ?? []));
  }
  current = { test: vitestNames.get(running[0]) ?? "", file };
}

/** Returns the running `test` and its `file`. Each is "" if there is none, or if the runner is another. */
function currentTest() {
  followVitest();
  return current;
}

/** Returns a value that changes whenever another test begins. It is cheaper than `currentTest`. */
function testMarker() {
  return globalThis.__vitest_worker__?.current ?? current;
}

module.exports = { currentTest, patchJest, testMarker };
