// Tells from the source which functions merely wrap a request: they return its whole reply, or have got its expression
// from their caller. Only plain forms count, so in doubt a finding stays at the line of the request.
"use strict";
const path = require("node:path");
const { settings } = require("./channel.cjs");
const { REMAINDERS } = require("./remainders.cjs");
const { chainAt, expressionFrom, flattened, functionAround, is, listIn } = require("./syntax.cjs");
const { isName, tokenAt } = require("./tokens.cjs");

/** The members of a request that say what it does, the most decisive first. */
const DECIDING = [
  "UpdateExpression",
  "KeyConditionExpression",
  "ConditionExpression",
  "FilterExpression",
  "TransactItems",
  "Statement",
];
const STEPS_MAX = 8;
const TOKENS_MAX = 2000; // of one function, since the time to analyse it grows with their square

const knownCalls = new Map();

/** Returns what the source says about the call at which a frame stands, or undefined. */
function callAt({ file, line, column }) {
  const key = `${file}:${line}:${column}`;
  if (knownCalls.has(key)) return knownCalls.get(key);
  try {
    knownCalls.set(key, describeCall(tokenAt(path.resolve(settings.root, file), line, column)));
  } catch {
    knownCalls.set(key, undefined); // source that is not understood must not fail the request
  }
  return knownCalls.get(key);
}

function describeCall(token) {
  const chain = token && chainAt(token);
  const around = chain && functionAround(chain[0]);
  if (!around) return undefined;
  const { parameters } = around;
  const body = flattened(around.body);
  if (body.length > TOKENS_MAX) return undefined;
  const results = body
    .slice(body.indexOf(chain[0]))
    .filter((each) => is(each, "return") && functionAround(each)?.parameters === parameters)
    .map((each) => expressionFrom(each.after));
  const bracket = chain.filter((each) => is(each, "(") && !is(each.before, "then", "catch", "finally")).at(-1);
  const declared = parameters.children ? listIn(parameters) : [[parameters]];
  const given = bracket ? listIn(bracket) : [];
  return {
    isInCallback: is(parameters.parent, "("),
    returnsResult: returnsResult(chain, results),
    returnsRemainder: results.some((result) => hasRemainder(result, body)),
    sources: given.map((argument) => sourceParameter(argument, declared, body)),
  };
}

/** Returns whether an expression ends with this token, apart from a cast. */
function isLast(token) {
  return !token.after || is(token.after, ";", ",", "as", "satisfies");
}

/** Returns whether the function returns the chain's value. `results` has the expressions of its later returns. */
function returnsResult(chain, results) {
  if (chain.some((each) => is(each, "then")) || !isLast(chain.at(-1))) return false;
  let first = chain[0];
  while (is(first.before, "await") || (!first.before && is(first.parent, "(") && isLast(first.parent))) {
    first = first.before ?? first.parent;
  }
  if (is(first.before, "return", "=>")) return true;
  if (!is(first.before, "=")) return false;
  let variable = first.before;
  while (variable.before && !is(variable.before, ";", "const", "let", "var")) variable = variable.before;
  if (!isName(variable) || !is(variable.after, "=", ":")) return false;
  const using = results.filter((result) => flattened(result).some((each) => is(each, variable.text)));
  const isWhole = (token) => is(token, variable.text) && isLast(token);
  const spreadsWhole = (token) => is(token, "{") && token.children.some((each) => is(each, "...") && isWhole(each.after));
  return using.length > 0 && using.every(([value]) => isWhole(value) || spreadsWhole(value));
}

/** Returns the expressions that the body assigns to a variable. */
function valuesOf(variable, body) {
  const isTarget = (token) => is(token.before, "const", "let", "var") || (is(token.after, "=") && !is(token.before, "."));
  return body
    .filter((token) => token.text === variable.text && isTarget(token))
    .map((token) => expressionFrom(expressionFrom(token).find((each) => is(each, "="))?.after));
}

/** Returns whether an expression has a remainder, or a variable that is made from one without a further request. */
function hasRemainder(expression, body) {
  const isRemainder = (token) => is(token, ...REMAINDERS);
  const isAwait = (token) => is(token, "await");
  const namesRemainder = (tokens) => tokens.some(isRemainder) && !tokens.some(isAwait);
  const aliases = body.filter((each) => is(each.before, ":") && isRemainder(each.before.before)).map((each) => each.text);
  const holdsRemainder = (token) => is(token, ...aliases) || valuesOf(token, body).map(flattened).some(namesRemainder);
  const tokens = flattened(expression);
  return !tokens.some(isAwait) && tokens.filter(isName).some((token) => isRemainder(token) || holdsRemainder(token));
}

/** Returns the part of an object literal that gives a request its expression. */
function decidingPart(literal) {
  const members = listIn(literal);
  const member = DECIDING.map((name) => members.find(([key]) => is(key, name, `"${name}"`, `'${name}'`))).find(Boolean);
  if (member) return member.length === 1 ? member : member.slice(2);
  if (members.some(([key]) => key.text.startsWith("$"))) return undefined; // such as Dynamoose's $ADD
  return members.filter(([first]) => is(first, "...")).at(-1)?.slice(1);
}

/** Returns the index of the parameter from which an argument has the request's expression, or -1. */
function sourceParameter(argument, parameters, body) {
  let expression = argument;
  for (let step = 0; step < STEPS_MAX && expression?.length; step += 1) {
    const [first] = expression;
    if (is(first, "new") && is(expression.at(-1), "(")) {
      [expression] = listIn(expression.at(-1));
    } else if (is(first, "{") && isLast(first)) {
      expression = decidingPart(first);
    } else if (isName(first) && isLast(first)) {
      const setsExpression = (token) => is(token, ...DECIDING) && is(token.before, ".") && is(token.after, "=");
      const values = valuesOf(first, body);
      if (values.length > 1 || body.some(setsExpression)) return -1;
      if (!values.length) return parameters.findIndex(([name]) => flattened([name]).some((each) => is(each, first.text)));
      [expression] = values;
    } else {
      return -1;
    }
  }
  return -1;
}

/** Returns the frame's call, unless its function is a callback whose arguments and result are a library's. */
function wrappedCall(frame) {
  const call = callAt(frame);
  return call?.isInCallback && !frame.isCalledByNext ? undefined : call;
}

function countForwarders(calls, mapperMethod) {
  if (mapperMethod && mapperMethod !== "update") return 0; // the choice of the method decides the expression
  let argument = mapperMethod ? 1 : 0;
  for (const [count, call] of calls.entries()) {
    argument = call?.sources[argument] ?? -1;
    if (argument < 0) return count;
  }
  return calls.length;
}

/**
 * Returns an Origin's `returners` and `forwarders` for the application's frames. `testGets` says what the outermost
 * returns: the whole "result", its "remainder", or "" for neither.
 */
function wrappersIn(frames, mapperMethod) {
  const calls = frames.map(wrappedCall);
  const forwarders = countForwarders(calls, mapperMethod);
  const returners = calls.findIndex((call) => !call?.returnsResult);
  if (returners < 0) return { returners: calls.length, forwarders, testGets: "result" };
  const isPassedOn = calls.every((call) => call?.returnsResult || call?.returnsRemainder);
  return { returners, forwarders, testGets: isPassedOn ? "remainder" : "" };
}

module.exports = { wrappersIn };
