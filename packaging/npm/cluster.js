// Runs `ottla cluster --fixture`, and calls its lab. CommonJS serves both require and import.
"use strict";

const { spawn } = require("node:child_process");
const { existsSync } = require("node:fs");
const net = require("node:net");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { text } = require("node:stream/consumers");
const tls = require("node:tls");
const { version } = require("./package.json");

/** @import { Socket } from "node:net" */
/** @import { Cluster, ClusterOptions } from "./index" */

/**
 * The line that a ready cluster prints.
 * @typedef {object} Ready
 * @property {string} bootstrapServers
 * @property {string} dir
 * @property {string} [remoteBootstrapServers]
 * @property {string} [console]
 * @property {string} [labUrl]
 * @property {string} [clientConfig]
 * @property {string} [caFile]
 * @property {Record<string, string>} [passwords]
 */

const timeoutMs = 60_000;

/** @returns {string} */
function findBinary() {
  const platform = `${process.platform}-${process.arch}`;
  const bundled = join(__dirname, "bin", platform, "ottla");
  if (existsSync(bundled)) {
    return bundled;
  }
  const name = `ottla-${platform}`;
  const remedy = `install optional dependencies too, or the file ${name}-${version}.tgz, which exists for Linux and macOS`;
  /** @type {{version: string}} */
  let installed;
  try {
    installed = require(`${name}/package.json`);
  } catch (cause) {
    throw new Error(`the package with Ottla's binary is missing; ${remedy}`, { cause });
  }
  if (installed.version !== version) {
    throw new Error(`${name} has the version ${installed.version}; ${remedy}`);
  }
  return require.resolve(`${name}/bin/ottla`);
}

/**
 * Object.entries would take a Map or a number for an empty object.
 * @param {unknown} value
 * @returns {boolean}
 */
function isRecord(value) {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/**
 * @param {Omit<ClusterOptions, "onWarning">} options
 * @returns {string[]}
 */
function flags(options) {
  const { brokers, controllers, topics = {}, settings = {}, args = [], ...security } = options;
  const { tls = false, users = {}, allow = [], deny = [], ...others } = security;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw new TypeError(`startCluster has no option ${unknown}`);
  }
  if (!isRecord(topics)) {
    throw new TypeError("topics must be an object of names and partition counts, as in { orders: 3 }");
  }
  if (!isRecord(settings) || Object.values(settings).some((value) => value === undefined || value === null)) {
    throw new TypeError('settings must be an object with a value for each key, as in { "num.partitions": 3 }');
  }
  if (!Array.isArray(args)) {
    throw new TypeError('args must be an array of flags, as in ["--secure"]');
  }
  if (!isRecord(users) || Object.values(users).some((password) => typeof password !== "string")) {
    throw new TypeError('users must be an object of names and passwords, as in { alice: "secret" }');
  }
  if (!Array.isArray(allow) || !Array.isArray(deny)) {
    throw new TypeError('allow and deny must be arrays, as in ["alice:Write:topic:orders"]');
  }
  return [
    ...(tls === false ? [] : [`--tls=${tls}`]),
    ...Object.entries(users).map(([name, password]) => `--user=${name}:${password}`),
    ...allow.map((acl) => `--allow=${acl}`),
    ...deny.map((acl) => `--deny=${acl}`),
    ...(brokers === undefined ? [] : [`--brokers=${brokers}`]),
    ...(controllers === undefined ? [] : [`--controllers=${controllers}`]),
    ...Object.entries(topics).map(([name, partitions]) => `--topic=${name}:${partitions}`),
    ...Object.entries(settings).map(([key, value]) => `--override=${key}=${value}`),
    ...args,
  ];
}

/**
 * Uses a plain socket, because tests replace fetch and node:http, or send them through a proxy.
 * A response to HTTP/1.0 has no chunks, and ends with the connection.
 * @param {string} url
 * @param {URLSearchParams} form
 * @returns {Promise<{status: number, body: string}>}
 */
async function post(url, form) {
  const target = new URL(url);
  const host = target.hostname.replace(/^\[|\]$/g, "");
  const socket =
    target.protocol === "https:"
      ? tls.connect({ host, port: Number(target.port || 443), servername: net.isIP(host) ? "" : host })
      : net.connect({ host, port: Number(target.port || 80) });
  socket.setTimeout(timeoutMs, () => socket.destroy(new Error(`no response in ${timeoutMs} ms`)));
  const content = form.toString();
  const head = [
    `POST ${target.pathname}${target.search} HTTP/1.0`,
    `Host: ${target.host}`,
    "Content-Type: application/x-www-form-urlencoded",
    `Content-Length: ${content.length}`,
  ];
  if (target.username || target.password) {
    const login = decodeURIComponent(`${target.username}:${target.password}`);
    head.push(`Authorization: Basic ${Buffer.from(login).toString("base64")}`);
  }
  socket.write([...head, "", content].join("\r\n"));
  const [, status, body] = /^HTTP\/1\.\d (\d{3}).*?\r\n\r\n(.*)$/s.exec(await text(socket)) ?? [];
  if (body === undefined) {
    throw new Error("the connection ended without an HTTP response");
  }
  return { status: Number(status), body };
}

/**
 * @param {string | undefined} labUrl
 * @param {string} action
 * @param {object} fields
 * @returns {Promise<string>} a line of JSON
 */
async function callLab(labUrl, action, fields = {}) {
  if (labUrl === undefined) {
    throw new Error("faults need the console; do not set ottla.console.listener");
  }
  const form = new URLSearchParams({ action });
  for (const [key, value] of Object.entries(fields)) {
    if (value !== undefined) {
      form.append(key, String(value));
    }
  }
  const { status, body } = await post(labUrl, form).catch((cause) => {
    throw new Error(`${action}: the cluster does not respond`, { cause });
  });
  if (status !== 200) {
    throw new Error(`${action}: ${body.startsWith("{") ? JSON.parse(body).error : body}`);
  }
  return body;
}

/**
 * @param {Ready} ready
 * @param {() => string} warnings
 * @param {() => Promise<void>} close
 * @returns {Cluster}
 */
function newCluster(ready, warnings, close) {
  return {
    brokers: ready.bootstrapServers.split(","),
    bootstrapServers: ready.bootstrapServers,
    remoteBootstrapServers: ready.remoteBootstrapServers,
    consoleUrl: ready.console,
    labUrl: ready.labUrl,
    directory: ready.dir,
    clientConfig: ready.clientConfig,
    caFile: ready.caFile,
    passwords: ready.passwords ?? {},
    get warnings() {
      return warnings();
    },
    fault: (/** @type {string} */ action, /** @type {object} */ fields = {}) =>
      callLab(ready.labUrl, action, fields).then(JSON.parse),
    close,
    [Symbol.asyncDispose]: close,
  };
}

/** @type {typeof import("./index").attachCluster} */
async function attachCluster(labUrl) {
  if (typeof labUrl !== "string") {
    throw new TypeError("attachCluster needs the labUrl of a running cluster");
  }
  return newCluster(JSON.parse(await callLab(labUrl, "describe")), () => "", async () => {});
}

/** @param {string} line */
function printWarning(line) {
  process.stderr.write(`${line}\n`);
}

/** @type {typeof import("./index").startCluster} */
async function startCluster(options = {}) {
  if (!isRecord(options)) {
    throw new TypeError("the options must be an object, as in { brokers: 3 }");
  }
  const { onWarning = printWarning, ...others } = options;
  if (typeof onWarning !== "function") {
    throw new TypeError("onWarning must be a function");
  }
  const child = spawn(findBinary(), ["cluster", "--fixture", ...flags(others)], { stdio: ["ignore", "pipe", "pipe"] });
  const exited = new Promise((resolve) => child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`)));
  let warnings = "";
  createInterface(child.stderr).on("line", (line) => {
    warnings += `${line}\n`;
    onWarning(line);
  });
  /** @type {Ready} */
  const ready = await new Promise((resolve, reject) => {
    createInterface(child.stdout).once("line", resolve);
    child.on("error", reject);
    exited.then((how) => reject(new Error(`the cluster did not start (${how}):\n${warnings}`)));
  }).then(JSON.parse);

  // A cluster that a test forgets to close must not keep the runner alive.
  const handles = [child, /** @type {Socket} */ (child.stdout), /** @type {Socket} */ (child.stderr)];
  handles.forEach((handle) => handle.unref());

  async function stop() {
    handles.forEach((handle) => handle.ref());
    child.kill();
    const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
    await exited;
    clearTimeout(timer);
  }

  /** @type {Promise<void> | undefined} */
  let stopping;
  // A second SIGTERM would end the cluster before it has deleted its data.
  return newCluster(ready, () => warnings, () => (stopping ??= stop()));
}

// findBinary is for bin/ottla, and no part of the API.
module.exports = { attachCluster, findBinary, startCluster };
