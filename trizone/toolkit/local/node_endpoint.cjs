// Gives Trizone's endpoint to the SDKs that ignore the endpoint variables: aws-sdk (v2), and early versions of v3.
// NODE_OPTIONS loads it into every Node process of a program that Trizone starts; see aws_environment.py.
"use strict";
const http = require("node:http");
const https = require("node:https");
const Module = require("node:module");
const { urlToHttpOptions } = require("node:url");

const AWS_HOST =
  /(^|\.)(?<streams>streams[.-])?(dynamodb(-fips)?|\d{12}\.ddb)\.[a-z-]+-\d+\.(vpce\.)?(amazonaws\.com(\.cn)?|api\.aws)$/;
const patched = new WeakSet();

function endpointIn(env, isStreams) {
  return env[`AWS_ENDPOINT_URL_DYNAMODB${isStreams ? "_STREAMS" : ""}`] || env.AWS_ENDPOINT_URL;
}

/** The SDK v2 asks this module for the endpoint of each client that has none. */
function patchRegionConfig(regionConfig, ownProcess) {
  if (typeof regionConfig?.configureEndpoint !== "function" || patched.has(regionConfig)) return;
  patched.add(regionConfig);
  const { configureEndpoint } = regionConfig;
  regionConfig.configureEndpoint = (service) => {
    configureEndpoint(service);
    const prefix = service.api?.endpointPrefix;
    if (prefix !== "dynamodb" && prefix !== "streams.dynamodb") return;
    service.config.endpoint = endpointIn(ownProcess.env, prefix !== "dynamodb") || service.config.endpoint;
  };
}

/** Jest loads modules itself, and gives each test file its own copy of the variables. */
function patchJest(Runtime) {
  if (!Runtime?.prototype?.requireModule || patched.has(Runtime)) return;
  patched.add(Runtime);
  const { requireModule } = Runtime.prototype;
  Runtime.prototype.requireModule = function (from, name, ...rest) {
    const exported = requireModule.call(this, from, name, ...rest);
    if (name === "./region_config") patchRegionConfig(exported, this._environment?.global?.process ?? process);
    return exported;
  };
}

const load = Module._load;
Module._load = function (name, ...rest) {
  const exported = load.call(this, name, ...rest);
  if (name === "./region_config") patchRegionConfig(exported, process);
  else if (/(^|\/)jest-runtime($|\/build\/index\.js$)/.test(name)) patchJest(exported?.default ?? exported);
  return exported;
};

/** Returns Trizone's endpoint if the host is one of DynamoDB's at AWS. */
function endpointFor(host) {
  const found = AWS_HOST.exec(host);
  return found && endpointIn(process.env, Boolean(found.groups.streams));
}

function parsedUrl(url) {
  try {
    return new URL(url);
  } catch {
    return undefined; // the function that was called reports it
  }
}

/** Returns the options of a call of `request`, which takes a URL, options or both. */
function optionsIn([first, second]) {
  if (typeof first !== "string" && !(first instanceof URL)) return first ?? {};
  return { hostname: parsedUrl(first)?.hostname, ...second };
}

// A bundled SDK loads no module, and a client may name AWS's endpoint. Their requests keep their signed headers.
for (const transport of [http, https]) {
  const { request } = transport;
  transport.request = function (...given) {
    const { hostname, host, method, headers, signal, timeout } = optionsIn(given);
    const endpoint = endpointFor(hostname ?? host);
    const target = endpoint && urlToHttpOptions(new URL(endpoint));
    if (!target || AWS_HOST.test(target.hostname)) return request.apply(this, given);
    const redirected = { method, headers, signal, timeout, ...target };
    const callbacks = given.filter((each) => typeof each === "function");
    if (target.protocol === "http:") return http.request(redirected, ...callbacks);
    return https.request({ ...redirected, servername: "" }, ...callbacks); // or the certificate must fit Host
  };
}
Module.syncBuiltinESMExports();

const originalFetch = globalThis.fetch;

async function fetchFrom(endpoint, given) {
  const request = new Request(...given);
  const { method, headers, signal } = request;
  return originalFetch(endpoint, { method, headers, signal, body: request.body && (await request.arrayBuffer()) });
}

if (originalFetch) {
  globalThis.fetch = function fetch(...given) {
    const endpoint = endpointFor(parsedUrl(given[0]?.url ?? given[0])?.hostname);
    return endpoint ? fetchFrom(endpoint, given) : originalFetch.apply(this, given);
  };
}
