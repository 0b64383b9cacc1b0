#!/usr/bin/env node
/*
 * The launcher. It stays parseable for Node 14, so that an old Node reaches the message below instead of a syntax
 * error: no top-level await, and nothing imported that an old Node lacks.
 */
import { spawn } from 'node:child_process';
import { fstatSync, readFileSync } from 'node:fs';
import module from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** What all is tested on. A later one will do. */
const REQUIRED_MAJOR = 24;

/** Prints a fatal error and exits. In the journal, `<3>` gives each line the priority `err`. */
function fail(message) {
  const { dev, ino } = fstatSync(2);
  const prefix = process.env.JOURNAL_STREAM === `${dev}:${ino}` ? '<3>' : '';
  process.stderr.write(`${`archipelago: ${message}`.replace(/^/gm, prefix)}\n`);
  process.exit(1);
}

/**
 * Node's default directory for the cache belongs to the first user of a host. Without a cache, each command of another
 * user takes five times as long to start.
 */
function enableCompileCache() {
  if (module.enableCompileCache().status !== module.constants.compileCacheStatus.FAILED) return;
  module.enableCompileCache(join(tmpdir(), `node-compile-cache-${process.getuid?.()}`));
}

/** Runs the sources as they are. */
function start() {
  if (module.enableCompileCache) enableCompileCache();
  const prepared = import.meta.url.includes('/node_modules/') ? import('./installed.js') : Promise.resolve();
  prepared
    .then(() => import('../src/node/main.ts'))
    .catch((error) => fail(`cannot start: ${error instanceof Error ? error.stack : error}`));
}

/**
 * The Node that npm installed with this package, wherever it has put it. `null` on other platforms, and with
 * `--omit=optional`.
 */
function pinned() {
  try {
    return module.createRequire(import.meta.url).resolve(`node-${process.platform}-${process.arch}/bin/node`);
  } catch {
    return null; // not installed
  }
}

/** Runs this same file under another Node, and ends as it ends. */
function startUnder(node) {
  let child = null;
  // Before the child starts: a signal that came in between would end this process alone.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      // A Ctrl-C on a terminal reaches the child too, and two of them would mean something else than one.
      if (signal !== 'SIGINT' || !process.stdin.isTTY) child.kill(signal);
    });
  }
  child = spawn(node, [fileURLToPath(import.meta.url)].concat(process.argv.slice(2)), { stdio: 'inherit' });
  child.on('error', (error) => fail(`cannot run ${node}: ${error.message}`));
  child.on('exit', (code, signal) => {
    if (signal === null) process.exit(code);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}

function refuse() {
  fail(
    `this is Node ${process.versions.node}, and Node ${REQUIRED_MAJOR} or later is needed.\n` +
      'On Linux (x64 and arm64) npm installs one with archipelago, unless it leaves optional packages out, and it is then used by itself.\n' +
      `Elsewhere, install Node ${REQUIRED_MAJOR} from https://nodejs.org/ and start archipelago again.`,
  );
}

/**
 * Node shows U+FFFD for bytes that are no UTF-8, so that one argument looks like another, and the wrong volume would be
 * removed. Only this process has the bytes as they were typed.
 */
function brokenArgument() {
  if (!process.argv.some((argument) => argument.includes('\ufffd'))) return null;
  try {
    const words = readFileSync('/proc/self/cmdline').toString('latin1').split('\0');
    const isBroken = (word) => Buffer.from(Buffer.from(word, 'latin1').toString('utf8')).toString('latin1') !== word;
    const broken = words.find(isBroken);
    return broken === undefined
      ? null
      : broken.replace(/[^ -~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  } catch {
    return null; // no /proc: nobody can tell
  }
}

function refuseArgument(argument) {
  const message = `the argument '${argument}' is not valid UTF-8`;
  const hint = 'names are UTF-8; see what `locale` says of this terminal';
  const asJson = process.argv.includes('--json');
  process.stderr.write(
    asJson
      ? `${JSON.stringify({ error: { code: 'invalid-argument', message, hint } })}\n`
      : `error: ${message}\nhint: ${hint}\n`,
  );
  process.exit(2);
}

const broken = brokenArgument();
if (broken !== null) refuseArgument(broken);

const major = Number(process.versions.node.split('.')[0]);
const node = major === REQUIRED_MAJOR ? null : pinned();
// One that is itself of another version would start itself for ever.
if (node !== null && node !== process.execPath) startUnder(node);
else if (major >= REQUIRED_MAJOR) start();
else refuse();
