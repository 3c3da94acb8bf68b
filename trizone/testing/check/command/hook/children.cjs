// Keeps the hook in child processes, although a program such as cross-env or Yarn changes NODE_OPTIONS or PATH.
"use strict";
const childProcess = require("node:child_process");
const { settings } = require("./channel.cjs");

/** Returns NODE_OPTIONS with the hook, and PATH with the folder of node.sh at its start. */
function hookVariables({ NODE_OPTIONS = "", PATH }) {
  const missing = settings.preloads.filter((each) => !String(NODE_OPTIONS).includes(each));
  const variables = { NODE_OPTIONS: [NODE_OPTIONS, ...missing].join(" ").trim() };
  if (PATH) {
    const others = String(PATH).split(":").filter((each) => each !== settings.shims);
    variables.PATH = [settings.shims, ...others].join(":");
  }
  return variables;
}

/** Returns an argument of a function such as `spawnSync`, with the hook's variables if it has an environment. */
function argumentWithHook(argument) {
  if (!argument?.env) return argument;
  const env = {};
  for (const name in argument.env) env[name] = argument.env[name]; // Node passes inherited members too
  return { ...argument, env: { ...env, ...hookVariables(env) } };
}

/** Makes every way of starting a process pass the hook on. */
function keepHookInChildren() {
  Object.assign(process.env, hookVariables(process.env));
  const { spawn } = childProcess.ChildProcess.prototype;
  childProcess.ChildProcess.prototype.spawn = function (options) {
    if (!options?.envPairs) return spawn.call(this, options);
    const env = Object.fromEntries(options.envPairs.map((pair) => pair.split(/=(.*)/s)));
    const envPairs = Object.entries({ ...env, ...hookVariables(env) }).map((pair) => pair.join("="));
    return spawn.call(this, { ...options, envPairs });
  };
  for (const name of ["spawnSync", "execSync", "execFileSync"]) {
    const start = childProcess[name];
    childProcess[name] = (...given) => start(...given.map(argumentWithHook));
  }
}

module.exports = { keepHookInChildren };
