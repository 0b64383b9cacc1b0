#!/usr/bin/env node
/*
 * The launcher. Node 14 must be able to parse it, so that an old Node prints the message below instead of a syntax
 * error. It therefore has no top-level await, and imports only old built-in modules.
 */
import { spawn } from 'node:child_process';
import { fstatSync, readFileSync } from 'node:fs';
import module from 'node:module';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The major version that the tests run on. Later versions are accepted. */
const REQUIRED_MAJOR = 24;
/** Names the child's descriptor of a pipe that closes when its launcher ends. */
const PIPE_VARIABLE = 'ARCHIPELAGO_LAUNCHER_FD';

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

/** A launcher cannot forward SIGKILL, and its child would continue to change the cluster unnoticed. */
function endWithLauncher() {
  const fd = process.env[PIPE_VARIABLE];
  if (fd === undefined) return;
  // The daemons that this process starts must outlive it.
  delete process.env[PIPE_VARIABLE];
  const end = () => process.kill(process.pid, 'SIGKILL');
  new Socket({ fd: Number(fd), writable: false }).on('end', end).on('error', end).resume().unref();
}

/** Runs the TypeScript sources directly. */
function start() {
  endWithLauncher();
  if (module.enableCompileCache) enableCompileCache();
  const prepared = import.meta.url.includes('/node_modules/') ? import('./installed.js') : import('./resolve.js');
  prepared
    .then(() => import('../src/node/main.ts'))
    .catch((error) => fail(`cannot start: ${error instanceof Error ? error.stack : error}`));
}

/** Returns the Node that npm installed with this package, or `null` on other platforms and with `--omit=optional`. */
function pinned() {
  try {
    return module.createRequire(import.meta.url).resolve(`node-${process.platform}-${process.arch}/bin/node`);
  } catch {
    return null; // The package is not installed.
  }
}

/** Runs this file under another Node, and exits as that process does. */
function startUnder(node) {
  let child = null;
  // The handlers are installed first, because a signal in between would end only this process.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      // Ctrl-C on a terminal reaches the child too, and a second SIGINT has a different meaning.
      if (signal !== 'SIGINT' || !process.stdin.isTTY) child.kill(signal);
    });
  }
  child = spawn(node, [fileURLToPath(import.meta.url)].concat(process.argv.slice(2)), {
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
    env: { ...process.env, [PIPE_VARIABLE]: '3' },
  });
  child.on('error', (error) => fail(`cannot run ${node}: ${error.message}`));
  child.on('exit', (code, signal) => {
    if (signal === null) process.exit(code);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}

function refuse() {
  fail(
    `this is Node ${process.versions.node}, and Node ${REQUIRED_MAJOR} or later is needed.\nOn Linux (x64 and ` +
      'arm64) npm installs one with archipelago, unless it leaves optional packages out, and it is then used by ' +
      `itself.\nElsewhere, install Node ${REQUIRED_MAJOR} from https://nodejs.org/ and start archipelago again.`,
  );
}

/**
 * Node decodes invalid UTF-8 as U+FFFD, so two arguments could look alike and the wrong volume be removed. Only this
 * process has the original bytes.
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
    return null; // Without /proc, the bytes cannot be checked.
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
// A pinned Node of another version would otherwise restart itself forever.
if (node !== null && node !== process.execPath) startUnder(node);
else if (major >= REQUIRED_MAJOR) start();
else refuse();
