// The files through which the hook and node_hook.py talk: the settings of a run, and its events.
"use strict";
const { openSync, readFileSync, writeSync } = require("node:fs");
const path = require("node:path");

const { stringify } = JSON; // a test may replace it
const settings = JSON.parse(readFileSync(path.join(__dirname, "settings.json"), "utf8"));
const events = openSync(settings.events, "a");

/** Appends a `HookEvent` to the file of events. `appendFileSync` would call a test's mock of `writeFileSync`. */
function note(event) {
  writeSync(events, `${stringify(event)}\n`);
}

module.exports = { note, settings, stringify };
