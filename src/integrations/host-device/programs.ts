/** Runs the system's tools for devices and file systems. */
import { type ChildProcess, execFile } from 'node:child_process';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';

const MAX_OUTPUT_LENGTH = 1_000;

export interface ProgramResult {
  readonly status: number;
  readonly output: string;
}

/** Runs a program to completion. A non-zero exit status is not an error. */
export function tryRun(program: string, ...args: readonly string[]): Promise<ProgramResult> {
  return start(program, args).result;
}

/**
 * Like `tryRun`, but resolves to null when `signal` aborts. A program that waits for a device cannot be killed, so it
 * is left behind, and does not keep this process from exiting.
 */
export function tryRunUntil(
  signal: AbortSignal,
  program: string,
  ...args: readonly string[]
): Promise<ProgramResult | null> {
  const { child, result } = start(program, args);
  return new Promise((resolve, reject) => {
    const leave = () => {
      child.kill('SIGKILL');
      for (const stream of child.stdio) stream?.destroy();
      child.unref();
      resolve(null);
    };
    signal.addEventListener('abort', leave, { once: true });
    result.then(resolve, reject).finally(() => signal.removeEventListener('abort', leave));
  });
}

/** Like `tryRunUntil`, with a limit in real time. */
export function tryRunFor(
  timeoutMs: number,
  program: string,
  ...args: readonly string[]
): Promise<ProgramResult | null> {
  return tryRunUntil(AbortSignal.timeout(timeoutMs), program, ...args);
}

function start(program: string, args: readonly string[]): { child: ChildProcess; result: Promise<ProgramResult> } {
  const { promise: result, resolve, reject } = Promise.withResolvers<ProgramResult>();
  const child = execFile(program, args, { env: { ...process.env, LC_ALL: 'C' } }, (error, stdout, stderr) => {
    if (error !== null && typeof error.code !== 'number') {
      const hint = isSystemError(error, 'ENOENT') ? 'install it on the host' : "see the host's system log";
      reject(new ArchipelagoError('io-error', `${program} cannot be run: ${error.message}`, { hint, cause: error }));
    } else resolve({ status: Number(error?.code ?? 0), output: shortened((stdout + stderr).trim()) });
  });
  return { child, result };
}

/** Keeps both ends: mkfs prints the reason before its usage, and fsck prints its verdict last. */
function shortened(output: string): string {
  if (output.length <= MAX_OUTPUT_LENGTH) return output;
  return `${output.slice(0, MAX_OUTPUT_LENGTH / 2)}\n[...]\n${output.slice(-MAX_OUTPUT_LENGTH / 2)}`;
}

export async function run(program: string, ...args: readonly string[]): Promise<string> {
  const { status, output } = await tryRun(program, ...args);
  if (status !== 0)
    throw new ArchipelagoError(
      'io-error',
      `${program} ${args.join(' ')} failed: ${output.replace(/\nUsage: .*/s, '')}`,
    );
  return output;
}
