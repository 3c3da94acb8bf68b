// The files through which the hook and node_hook.py talk: the settings of a run, and its events.
"use strict";
const { appendFileSync, readFileSync } = require("node:fs");
const path = require("node:path");

const { stringify } = JSON; // a test may replace it
const settings = JSON.parse(readFileSync(path.join(__dirname, "settings.json"), "utf8"));

/** Appends a `HookEvent` to the file of events. */
function note(event) {
  appendFileSync(settings.events, `${stringify(event)}\n`);
}

module.exports = { note, settings, stringify };
