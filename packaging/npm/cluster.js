// Runs `ottla cluster --fixture`, and calls its lab. CommonJS serves both require and import.
"use strict";

const { spawn } = require("node:child_process");
const { readFile } = require("node:fs/promises");
const { createInterface } = require("node:readline");
const { version } = require("./package.json");

/** @import { Socket } from "node:net" */
/** @import { ClusterOptions, FaultStatus, NodeStatus } from "./index" */

/**
 * The line that a ready cluster prints.
 * @typedef {object} Ready
 * @property {string} bootstrapServers
 * @property {string} dir
 * @property {string} [remoteBootstrapServers]
 * @property {string} [console]
 * @property {string} [clientConfig]
 */

const timeoutMs = 60_000;

/** @returns {string} */
function findBinary() {
  const name = `ottla-${process.platform}-${process.arch}`;
  const remedy = `install the file ${name}-${version}.tgz, which exists for Linux and macOS`;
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
function flags({ brokers = 1, controllers, topics = {}, settings = {}, args = [], ...others }) {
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
  return [
    `--brokers=${brokers}`,
    ...(controllers === undefined ? [] : [`--controllers=${controllers}`]),
    ...Object.entries(topics).map(([name, partitions]) => `--topic=${name}:${partitions}`),
    ...Object.entries(settings).map(([key, value]) => `--override=${key}=${value}`),
    ...args,
  ];
}

/**
 * @param {Ready} ready
 * @param {string} action
 * @param {object} fields
 * @returns {Promise<NodeStatus & FaultStatus>} one of the two, as the overloads of fault say
 */
async function callLab(ready, action, fields = {}) {
  if (ready.console === undefined) {
    throw new Error("faults need the console; do not set ottla.console.listener");
  }
  const body = new URLSearchParams({ action });
  for (const [key, value] of Object.entries(fields)) {
    if (value !== undefined) {
      body.append(key, String(value));
    }
  }
  const headers = new Headers();
  const properties = ready.clientConfig ? await readFile(ready.clientConfig, "latin1") : "";
  const login = /username="(.*?)" password="(.*?)"/.exec(properties);
  if (login) {
    headers.set("Authorization", `Basic ${btoa(`${login[1]}:${login[2]}`)}`);
  }
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(`${ready.console}/lab.json`, { method: "POST", headers, body, signal }).catch((cause) => {
    throw new Error(`${action}: the cluster does not respond`, { cause });
  });
  const text = await response.text();
  if (!response.ok) {
    throw new Error(`${action}: ${text.startsWith("{") ? JSON.parse(text).error : text}`);
  }
  return JSON.parse(text);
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

  async function close() {
    handles.forEach((handle) => handle.ref());
    child.kill();
    const timer = setTimeout(() => child.kill("SIGKILL"), timeoutMs);
    await exited;
    clearTimeout(timer);
  }

  return {
    brokers: ready.bootstrapServers.split(","),
    bootstrapServers: ready.bootstrapServers,
    remoteBootstrapServers: ready.remoteBootstrapServers,
    consoleUrl: ready.console,
    directory: ready.dir,
    clientConfig: ready.clientConfig,
    get warnings() {
      return warnings;
    },
    fault: callLab.bind(null, ready),
    close,
    [Symbol.asyncDispose]: close,
  };
}

module.exports = { startCluster };
