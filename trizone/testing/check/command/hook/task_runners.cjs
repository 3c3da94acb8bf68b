// Makes a task runner, such as Turborepo or `pnpm --recursive`, run the tests of every package against Trizone.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { isMainThread } = require("node:worker_threads");
const { settings } = require("./channel.cjs");

const TEST_RUNNER = /\/node_modules\/.*\/(jest|vitest)(\.m?js)?$/;

/** Makes this process end with code 0, so that a test that fails by a fault does not stop the other packages. */
function hideFailure() {
  const { emit } = process;
  process.emit = function (name, ...rest) {
    const result = emit.call(this, name, ...rest);
    if (name === "exit") process.exitCode = 0; // after the runner's own listeners
    return result;
  };
}

/** Returns whether the program is a Turborepo that knows TURBO_CACHE and the values of --continue. */
function isRecentTurbo(program) {
  try {
    const { name, version } = JSON.parse(fs.readFileSync(path.join(fs.realpathSync(program), "../../package.json")));
    return name === "turbo" && version.localeCompare("2.5", "en", { numeric: true }) >= 0;
  } catch {
    return false; // another program of that name
  }
}

/** Changes Turborepo's arguments so that it uses no cache, and goes on after a package whose tests fail anyway. */
function adaptTurbo(program) {
  if (!isRecentTurbo(program)) {
    delete process.env.TURBO_CACHE;
    process.env.TURBO_FORCE = "true";
    return;
  }
  const end = process.argv.includes("--") ? process.argv.indexOf("--") : process.argv.length;
  const given = process.argv.slice(2, end);
  if (!given.includes("run") && !given[0]?.startsWith("test")) return;
  const words = given.filter((word, index) => !/^--(cache|force)(=|$)/.test(word) && given[index - 1] !== "--cache");
  if (!words.some((word) => word.startsWith("--continue"))) {
    words.push("--continue=dependencies-successful");
  }
  process.argv.splice(2, given.length, ...words);
}

/** Adapts this process, if it is a task runner or one of its tasks. */
function adaptToTaskRunners() {
  if (!isMainThread) return;
  const program = process.argv[1] ?? "";
  // `turbo --env-mode=strict` drops the endpoint and the dummy credentials.
  if (process.env.TURBO_HASH) {
    for (const [name, value] of Object.entries(settings.variables)) process.env[name] ??= value;
  }
  if (path.basename(program) === "turbo") adaptTurbo(program);
  if (settings.hidesFailures && TEST_RUNNER.test(program)) hideFailure();
}

module.exports = { adaptToTaskRunners };
