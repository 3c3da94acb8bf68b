// Adds call sites and tests to `trizone run --check` for the AWS SDK for JavaScript v3. NODE_OPTIONS loads it into every
// Node process of the command. It labels each DynamoDB request with an Origin (model.py), and notes how each test ends
// and what becomes of each reply. This folder runs as a copy beside its settings, which node_hook.py writes.
"use strict";
const Module = require("node:module");
const { patchMapper } = require("./mappers.cjs");
const { keepHookInChildren } = require("./children.cjs");
const { labelRequests, patchClients } = require("./requests.cjs");
const { protectJestSnapshots, protectVitestSnapshots } = require("./snapshots.cjs");
const { adaptToTaskRunners } = require("./task_runners.cjs");
const { patchJest } = require("./tests.cjs");
const { noteWrites } = require("./writes.cjs");

const SDK = /@aws-sdk[/+](client|lib)-dynamodb($|.*\/dist-cjs\/index\.js$)/;
const JEST_RUNTIME = /(^|\/)jest-runtime($|\/build\/index\.js$)/;

/** Patches the module that the file `from` has loaded as `name`, if it is one that the check follows. */
function patchModule(exported, name, from) {
  if (SDK.test(name)) patchClients(exported);
  else if (JEST_RUNTIME.test(name)) patchJest(exported?.default ?? exported, patchModule);
  else if (name === "jest-config") protectJestSnapshots(exported);
  else patchMapper(exported, name, from);
}

const load = Module._load;
Module._load = function (name, parent, ...rest) {
  const exported = load.call(this, name, parent, ...rest);
  patchModule(exported, name, parent?.filename ?? "");
  return exported;
};
adaptToTaskRunners();
protectVitestSnapshots();
keepHookInChildren();
labelRequests();
noteWrites();
Module.syncBuiltinESMExports();
