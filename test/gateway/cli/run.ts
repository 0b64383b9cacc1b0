/** Runs the real CLI as a child process. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';

export const LAUNCHER = join(import.meta.dirname, '../../../bin/archipelago.js');

export interface Run {
  status: number | null;
  stdout: string;
  stderr: string;
  // biome-ignore lint/suspicious/noExplicitAny: each test knows the form that it asked for.
  json: any;
}

export interface RunOptions {
  socket?: string;
  cwd?: string;
  env?: Record<string, string>;
  input?: string | Uint8Array;
  launcher?: string;
  /** File size limit of the process. */
  maxFileKiB?: number;
  onStart?: (child: ChildProcess) => void;
}

/** Runs a command. `json` is the parsed standard output, or the parsed error on standard error. */
export function cli(args: readonly string[], options: RunOptions = {}): Promise<Run> {
  return bytesOf(args, options).then(({ stdout, ...rest }) => ({
    ...rest,
    stdout: stdout.toString('utf8'),
    json: parse(stdout.toString('utf8') || rest.stderr),
  }));
}

export function bytesOf(
  args: readonly string[],
  { socket, cwd = '/', env = {}, input, launcher = LAUNCHER, maxFileKiB, onStart }: RunOptions = {},
) {
  const limits = maxFileKiB === undefined ? '' : `ulimit -f ${maxFileKiB}; `;
  const { PATH, ARCHIPELAGO_RUN_DIR, ARCHIPELAGO_MAPPED, NODE_COMPILE_CACHE } = process.env;
  const inherited = { PATH, ARCHIPELAGO_RUN_DIR, ARCHIPELAGO_MAPPED, NODE_COMPILE_CACHE };
  const child = spawn(
    '/bin/bash',
    ['--norc', '-c', `${limits}exec "$@"`, 'bash', process.execPath, launcher, ...args],
    {
      cwd,
      env: {
        ...inherited,
        NO_COLOR: '1',
        COLUMNS: '80',
        ...(socket === undefined ? {} : { ARCHIPELAGO_SOCKET: socket }),
        ...env,
      },
    },
  );
  onStart?.(child);
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
  child.stdin.on('error', () => undefined);
  child.stdin.end(input);
  return new Promise<{ status: number | null; stdout: Buffer; stderr: string }>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (status) =>
      resolve({ status, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr).toString('utf8') }),
    );
  });
}

export function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // Tables and scripts are not JSON.
    return undefined;
  }
}
