// Makes a rerun compare its snapshots with those of the first run. With `jest -u` it would store the results of a fault
// instead, and no test would fail by that fault.
"use strict";
const { settings } = require("./channel.cjs");

const VITEST = /\/node_modules\/.*\/vitest(\.m?js)?$/;

const patched = new WeakSet();

/** Patches the module jest-config, through which every way of starting Jest passes its options. */
function protectJestSnapshots(exported) {
  const readConfigs = exported?.readConfigs;
  if (!settings.isRerun || !readConfigs || patched.has(exported)) return;
  patched.add(exported);
  const withoutUpdates = (options, ...rest) => readConfigs({ ...options, ci: true, updateSnapshot: false }, ...rest);
  Reflect.set(exported, "readConfigs", withoutUpdates);
}

/** Removes the options that update snapshots, if this process is Vitest. */
function protectVitestSnapshots() {
  if (!settings.isRerun || !VITEST.test(process.argv[1] ?? "")) return;
  delete process.env.UPDATE_SNAPSHOT;
  process.argv = process.argv.filter((word) => !/^(-u|--update)(=|$)/.test(word));
}

module.exports = { protectJestSnapshots, protectVitestSnapshots };
