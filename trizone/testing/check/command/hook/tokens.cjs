// Splits JavaScript or TypeScript into a tree of tokens. Each has its `text`, its `parent`, and its neighbours `before`
// and `after`. An opening bracket has the tokens up to its closing one as `children`. Omitted semicolons are added.
"use strict";
const { readFileSync } = require("node:fs");

const SOURCE_MAX = 1 << 20;
const BLANK = /\s+|\/\/.*|\/\*[^]*?\*\//y;
const STRING = /"(?:\\[^]|[^"\\\n])*"|'(?:\\[^]|[^'\\\n])*'|`(?:\\[^]|[^`\\])*`/y;
const PATTERN = /\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\[\n])+\/\w*/y;
const OTHER = /[\p{ID_Continue}$#]+|=>|\.\.\.|\?[.?]|[=!]==?|[^]/uy;
const OPERATOR_WORD = /^(await|yield|return|throw|new|typeof|void|in|of|instanceof|as|satisfies|const|let|var|else)$/;
const CLOSING = new Map([["(", ")"], ["[", "]"], ["{", "}"]]);

const knownFiles = new Map();

function isWord(text) {
  return /^[\p{ID_Continue}$#]/u.test(text);
}

/** Returns whether the token is a name or a number, and not an operator such as `await`. */
function isName(token) {
  return Boolean(token) && isWord(token.text) && (!OPERATOR_WORD.test(token.text) || token.before?.text === ".");
}

function endsValue(token) {
  return Boolean(token) && (isName(token) || CLOSING.has(token.text) || /^["'`]/.test(token.text));
}

function append(parent, text) {
  const token = { text, parent, before: parent.children.at(-1) };
  if (token.before) token.before.after = token;
  parent.children.push(token);
  return token;
}

/** Returns the tokens of each line, each with the column after its `end`. There are none if brackets do not match. */
function tokensByLine(source) {
  const lines = [[]];
  let group = { text: "", children: [] };
  let offset = 0;
  let lineStart = 0;
  let lastLine = 1;
  const match = (pattern) => Object.assign(pattern, { lastIndex: offset }).exec(source)?.[0];
  while (offset < source.length) {
    const followsValue = endsValue(group.children.at(-1));
    const blank = match(BLANK);
    const text = blank || match(STRING) || (!followsValue && match(PATTERN)) || match(OTHER);
    if (/^[)\]}]$/.test(text)) {
      if (CLOSING.get(group.text) !== text) return [];
      group = group.parent;
    } else if (!blank) {
      if (followsValue && lastLine < lines.length && isWord(text)) append(group, ";");
      const token = Object.assign(append(group, text), { end: offset + text.length - lineStart + 1 });
      lines.at(-1).push(token);
      if (CLOSING.has(text)) group = Object.assign(token, { children: [] });
    }
    for (const { index } of text.matchAll(/\n/g)) {
      lines.push([]);
      lineStart = offset + index + 1;
    }
    if (!blank) lastLine = lines.length;
    offset += text.length;
  }
  return group.parent ? [] : lines;
}

function sourceOf(file) {
  try {
    const source = readFileSync(file, "utf8");
    return source.length <= SOURCE_MAX ? source : "";
  } catch {
    return ""; // a source map may name a file that is not here
  }
}

/** Returns the token at a line and column, both counted from 1, or undefined. */
function tokenAt(file, line, column) {
  if (!knownFiles.has(file)) knownFiles.set(file, tokensByLine(sourceOf(file)));
  return knownFiles.get(file)[line - 1]?.find((token) => token.end > column);
}

module.exports = { isName, tokenAt };
