// Gives Trizone's endpoint to the SDKs that ignore the endpoint variables: aws-sdk (v2), and early versions of v3.
// NODE_OPTIONS loads it into every Node process of a program that Trizone starts; see aws_environment.py.
"use strict";
const http = require("node:http");
const https = require("node:https");
const Module = require("node:module");
const { urlToHttpOptions } = require("node:url");

const AWS_HOST = /^(streams[.-])?(dynamodb(-fips)?|\d{12}\.ddb)\.[\w-]+\.(amazonaws\.com(\.cn)?|api\.aws)$/;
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

// A bundled SDK loads no module, and a client may name AWS's endpoint. Their requests keep their signed headers.
const request = https.request;
https.request = function (options, ...rest) {
  const host = AWS_HOST.exec(options?.hostname ?? options?.host);
  const endpoint = host && endpointIn(process.env, Boolean(host[1]));
  if (!endpoint) return request.call(this, options, ...rest);
  const target = urlToHttpOptions(new URL(endpoint));
  const redirected = { method: options.method, headers: options.headers, ...target };
  if (target.protocol === "http:") return http.request(redirected, ...rest);
  return request.call(this, { ...redirected, servername: "" }, ...rest); // or the certificate must fit the Host header
};
Module.syncBuiltinESMExports();
