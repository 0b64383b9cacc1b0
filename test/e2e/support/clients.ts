/** Real clients other than fio: qemu-io, nbdcopy, nbdsh, and the CLI with piped streams. */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { Cluster } from './cluster.ts';
import { type Ended, LAUNCHER, run, runToEnd } from './processes.ts';
import { eventually } from './wait.ts';

/** Administrators' programs such as mke2fs are not on every user's PATH. */
export const ADMIN_PATH = { PATH: `${process.env['PATH'] ?? ''}${delimiter}/usr/sbin${delimiter}/sbin` };

/** Creates a directory that is removed when the test ends. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'e2e-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Returns the SHA-256 of the whole NBD export. */
export async function checksum(uri: string): Promise<string> {
  return (await run('bash', ['-c', 'set -o pipefail; nbdcopy -- "$0" - | sha256sum', uri])).slice(0, 64);
}

/** Runs qemu-io commands, each of which must succeed. */
export async function qemuIo(uri: string, ...commands: string[]): Promise<void> {
  const { status, stdout, stderr } = await tryQemuIo(uri, ...commands);
  // qemu-io continues after a failed command, and older versions still exit with 0.
  if (status !== 0 || /failed|error/i.test(stdout + stderr))
    throw new Error(`qemu-io ${commands.join('; ')}:\n${stdout}${stderr}`);
}

export function tryQemuIo(uri: string, ...commands: string[]): Promise<Ended> {
  // Without -r, qemu-io opens the export for writing, which a snapshot refuses.
  const mode = commands.every((command) => command.startsWith('read ')) ? ['-r'] : [];
  return runToEnd('qemu-io', ['-f', 'raw', ...mode, ...commands.flatMap((command) => ['-c', command]), uri]);
}

/** Runs a Python program in which `h` is a libnbd handle connected to `uri`, and returns its output. */
export function nbdsh(uri: string, program: string): Promise<string> {
  return run('nbdsh', ['--uri', uri, '-c', program]);
}

/** Compares each URI with `file`, and returns the outputs of `qemu-img compare`. */
export async function compare(file: string, ...uris: string[]): Promise<string[]> {
  const ends = await Promise.all(
    uris.map((uri) => runToEnd('qemu-img', ['compare', '-f', 'raw', '-F', 'raw', file, uri])),
  );
  return ends.map(({ stdout, stderr }) => (stdout + stderr).trim());
}

export interface StartedCli {
  readonly child: ChildProcess;
  readonly ended: Promise<{
    readonly status: number | null;
    readonly signal: NodeJS.Signals | null;
    readonly stderr: string;
  }>;
}

/** Starts the CLI at node n1 with a pipe as its standard input. It is killed when the test ends. */
export function startCli(cluster: Cluster, ...args: string[]): StartedCli {
  const child = spawn(process.execPath, [LAUNCHER, ...args, '--json', '--socket', cluster.node('n1').adminSocket], {
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  child.stdin.on('error', () => undefined);
  child.stdout.resume();
  let stderr = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
  });
  const ended = new Promise<Awaited<StartedCli['ended']>>((resolve) => {
    child.once('close', (status, signal) => resolve({ status, signal, stderr }));
  });
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await ended;
  });
  return { child, ended };
}

/** Runs a bash script in which `archipelago` is the CLI at node n1, and `args` are the positional parameters. */
export function pipeline(cluster: Cluster, script: string, ...args: string[]): Promise<Ended> {
  const words = `set -o pipefail; archipelago() { "$NODE" "$LAUNCHER" "$@"; }; ${script}`;
  const environment = { NODE: process.execPath, LAUNCHER, ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket };
  return runToEnd('bash', ['-c', words, 'bash', ...args], { environment });
}

/** Serves a file with nbdkit until the test ends. */
export async function nbdkit(...args: string[]): Promise<string> {
  const directory = temporaryDirectory();
  const [socket, pidFile] = [join(directory, 'nbd.sock'), join(directory, 'pid')];
  const server = spawn('nbdkit', ['--foreground', `--unix=${socket}`, `--pidfile=${pidFile}`, ...args], {
    stdio: 'ignore',
  });
  const ended = new Promise((resolve) => server.once('close', resolve));
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await ended;
  });
  await eventually('nbdkit serves', () => existsSync(pidFile));
  return `nbd+unix:///?socket=${socket}`;
}
