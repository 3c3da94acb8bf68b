// Recognises calls, functions and lists among the tokens of tokens.cjs. What is unusual gives undefined.
"use strict";
const { isName } = require("./tokens.cjs");

/** Returns whether there is a token, and it has one of these texts. */
function is(token, ...texts) {
  return texts.includes(token?.text);
}

/** Returns the tokens with all that their brackets hold, in the order of the source. */
function flattened(tokens) {
  return tokens.flatMap((token) => [token, ...flattened(token.children ?? [])]);
}

/** Returns the ">" that ends the type arguments which this token begins. */
function endOfTypes(token) {
  if (!is(token, "<")) return undefined;
  let depth = 0;
  for (let each = token; each && !is(each, ";"); each = each.after) {
    if (is(each, "<")) depth += 1;
    if (is(each, ">")) depth -= 1;
    if (depth === 0) return each;
  }
  return undefined;
}

/** Returns the tokens from this one to the next comma or semicolon, without type arguments. */
function expressionFrom(first) {
  const tokens = [];
  for (let each = first; each && !is(each, ",", ";"); each = (endOfTypes(each) ?? each).after) {
    if (!endOfTypes(each)) tokens.push(each);
  }
  return tokens;
}

/** Returns the parts between the commas of a bracket, each as its tokens. */
function listIn(bracket) {
  const parts = [expressionFrom(bracket.children[0])];
  for (let each = bracket.children[0]; each; each = (endOfTypes(each) ?? each).after) {
    if (is(each, ",")) parts.push(expressionFrom(each.after));
  }
  return parts.filter((part) => part.length);
}

function isInChain(token) {
  if (is(token, "(") && is(token.before, "if", "for", "while")) return false;
  return isName(token) || is(token, ".", "?.", "(", "[", "!");
}

/** Returns the tokens of the chain of calls, such as `a.b(c).d()`, at which a frame stands. */
function chainAt(token) {
  let first = token;
  while (is(first, "return", "await")) first = first.after;
  while (isInChain(first?.before)) first = first.before;
  const tokens = expressionFrom(first);
  const end = tokens.findIndex((each) => !isInChain(each));
  const chain = end < 0 ? tokens : tokens.slice(0, end);
  return is(chain.at(-1), "(") ? chain : undefined;
}

/** Returns the token with the parameters that stand before this "=>" or "{", and perhaps before a return type. */
function parametersBefore(token) {
  if (is(token.before, "(")) return token.before;
  for (let each = token.before; each && !is(each, ";", "=", "=>", "("); each = each.before) {
    if (is(each, ":") && is(each.before, "(") && each.after !== token) return each.before;
  }
  return is(token, "=>") ? token.before : undefined;
}

/** Returns the innermost function around a token, as the token of its `parameters` and the tokens of its `body`. */
function functionAround(token) {
  for (let inner = token; inner.parent; inner = inner.parent) {
    for (let each = inner.before; each && !is(each, ",", ";"); each = each.before) {
      if (is(each, "=>") && each.before) return { parameters: parametersBefore(each), body: expressionFrom(each) };
    }
    const parameters = is(inner.parent, "{") && parametersBefore(inner.parent);
    if (parameters && !is(parameters.before, "if", "for", "await", "while", "switch", "catch")) {
      return { parameters, body: [inner.parent] };
    }
  }
  return undefined;
}

module.exports = { chainAt, expressionFrom, flattened, functionAround, is, listIn };
