// Notes the state of each of the project's paths just before this process first changes it, so that write_journal.py can
// undo a rerun's snapshots, coverage and reports. That file explains the notes, and makes the same ones for Python.
"use strict";
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { fileURLToPath } = require("node:url");
const { threadId } = require("node:worker_threads");
const { settings, stringify } = require("./channel.cjs");

const { notes, guarded, unguarded, unguardedNames, copyBytesMax } = settings.journal;
const real = { ...fs, realpathSync: fs.realpathSync.native }; // a test may replace them
const CHANGING = fs.constants.O_WRONLY | fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_TRUNC;

function guards(file) {
  if (file === "/" || unguarded.some((folder) => `${file}/`.startsWith(folder))) return false;
  const isInside = (top) => !file.slice(top.length).split("/").some((name) => unguardedNames.includes(name));
  return guarded.some((top) => file.startsWith(top) && isInside(top));
}

function absolute(given) {
  if (typeof given === "string" || Buffer.isBuffer(given)) return path.resolve(String(given));
  return fileURLToPath(given); // this throws for a descriptor, whose file was noted when it was opened
}

/** Returns the path without links, as far as it exists. */
function resolved(file) {
  return real.existsSync(file) ? real.realpathSync(file) : entry(file);
}

/** Returns the path of a folder's entry, without following that entry if it is a link. */
function entry(file) {
  return path.join(resolved(path.dirname(file)), path.basename(file));
}

function statusOf(file) {
  return real.lstatSync(file, { throwIfNoEntry: false });
}

function* tree(file) {
  yield file;
  if (!statusOf(file)?.isDirectory()) return;
  for (const name of real.readdirSync(file)) yield* tree(path.join(file, name));
}

function noteFile(file) {
  return path.join(notes, `${createHash("sha256").update(file).digest("hex")}.json`);
}

function save(note) {
  let descriptor;
  try {
    descriptor = real.openSync(noteFile(note.path), "wx");
  } catch {
    return; // another process has been faster
  }
  real.writeSync(descriptor, stringify(note));
  real.closeSync(descriptor);
}

/** Notes a path and its folders, unless that has been done. */
function note(file) {
  if (!guards(file) || real.existsSync(noteFile(file))) return;
  note(path.dirname(file));
  // The copy comes first, so that no other process can find the note and write meanwhile.
  save({ path: file, ...stateOf(file) });
}

function stateOf(file) {
  const status = statusOf(file);
  if (!status) return { state: "absent" };
  const begun = statusOf(path.join(notes, "begun"));
  if (status.ctimeMs > begun.ctimeMs) return { state: "unknown" }; // changed by an unseen process
  if (status.isSymbolicLink()) return { state: "link", content: real.readlinkSync(file) };
  if (status.isDirectory()) return { state: "folder" };
  if (!status.isFile()) return { state: "unknown" };
  if (status.size > copyBytesMax) return { state: "uncopied" };
  const content = `${noteFile(file)}.${process.pid}.${threadId}`;
  try {
    real.copyFileSync(file, content); // it removes a partial copy itself
  } catch {
    return { state: "uncopied" };
  }
  const inode = String(real.lstatSync(file, { bigint: true }).ino);
  return { state: "file", content, mode: status.mode & 0o7777, modified_s: status.mtimeMs / 1000, inode };
}

function beforeWrite(file) {
  note(resolved(absolute(file)));
}

function beforeOpen(file, flags) {
  if (typeof flags === "number" ? flags & CHANGING : typeof flags === "string" && /[wa+]/.test(flags)) beforeWrite(file);
}

function beforeEntryChange(file) {
  note(entry(absolute(file)));
}

function beforeTreeRemoval(file) {
  const top = entry(absolute(file));
  if (!guards(top)) return;
  for (const each of tree(top)) note(each);
}

function beforeRemoval(file, options) {
  if (options?.recursive) beforeTreeRemoval(file);
  else beforeEntryChange(file); // it fails for a folder that has content
}

function beforeCopy(source, target) {
  const [from, to] = [source, target].map((each) => entry(absolute(each)));
  if (!guards(to)) return;
  for (const each of tree(from)) note(to + each.slice(from.length));
}

function beforeLink(source, target) {
  beforeWrite(source); // a new link counts as a change of the file
  beforeEntryChange(target);
}

function beforeMove(source, target) {
  beforeTreeRemoval(source);
  beforeCopy(source, target);
}

/** What to note before each function of node:fs, given its arguments. Streams use `open`. */
const BEFORE = {
  open: beforeOpen,
  writeFile: beforeWrite,
  appendFile: beforeWrite,
  truncate: beforeWrite,
  utimes: beforeWrite,
  chmod: beforeWrite,
  copyFile: (_, target) => beforeWrite(target),
  mkdir: beforeEntryChange,
  link: beforeLink,
  symlink: (_, target) => beforeEntryChange(target),
  unlink: beforeEntryChange,
  rmdir: beforeRemoval,
  rm: beforeRemoval,
  cp: beforeCopy,
  rename: beforeMove,
};

function attempt(work) {
  try {
    work();
  } catch {
    // The program's own call must go on, and reports a bad argument itself.
  }
}

function precede(owner, name, before) {
  const original = owner[name];
  if (!original) return;
  owner[name] = function (...given) {
    attempt(() => before(...given));
    return original.apply(this, given);
  };
  Object.defineProperties(owner[name], Object.getOwnPropertyDescriptors(original));
}

/** Notes the files that V8 itself writes when a process ends, for tools such as c8. */
function beforeCoverage(folder) {
  const prefix = resolved(path.resolve(folder, `coverage-${process.pid}-`));
  if (!guards(prefix)) return;
  note(path.dirname(prefix));
  save({ path: prefix, state: "prefix" });
}

/** Makes every function of node:fs that changes a path note it first. */
function noteWrites() {
  for (const [name, before] of Object.entries(BEFORE)) {
    precede(fs, name, before);
    precede(fs, `${name}Sync`, before);
    precede(fs.promises, name, before);
  }
  if (process.env.NODE_V8_COVERAGE) attempt(() => beforeCoverage(process.env.NODE_V8_COVERAGE));
}

module.exports = { noteWrites };
