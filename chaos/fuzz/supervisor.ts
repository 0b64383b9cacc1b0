/**
 * Runs fuzz targets in a child process, under a memory cap and a watchdog. The child records each seed in a file before
 * it builds the input, so the seed is known however the child ends.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';

export const POSITION_FD = 3;
/** RLIMIT_DATA counts buffers, even untouched ones. V8's heap limit does not. Node starts with about 650 MiB. */
const MEMORY_BYTES = 896 << 20;
const HEAP_MIB = 256;
/** The limits of one input. The second is for a child that waits, and must tolerate a busy machine. */
const HANG_CPU_MS = 2000;
const HANG_MS = 120_000;
const CPU_TICK_MS = 10;
const UNSETTLED_AWAIT_STATUS = 13;

export interface FuzzPlan {
  readonly targets: readonly string[];
  /** The seed of the first input. Each further input has the next one. */
  readonly seed: number;
  /** A target ends at the first of these limits. */
  readonly inputs?: number | undefined;
  readonly minutes?: number | undefined;
}

export interface FuzzReport {
  readonly name: string;
  readonly inputs: number;
  /** The samples that stayed unchanged. */
  readonly intact: number;
  /** The mutated inputs that gave a value. */
  readonly accepted: number;
  readonly cpuSeconds: number;
  /** The messages without their numbers and quotations. */
  readonly errors: readonly [message: string, count: number][];
}

/** Rejects at the first failure, with its cause and the command that reproduces it. */
export async function fuzz(plan: FuzzPlan, onReport: (report: FuzzReport) => void): Promise<void> {
  const path = join(tmpdir(), `archipelago-fuzz-${randomUUID()}`);
  const fd = openSync(path, 'wx');
  unlinkSync(path);
  const readPosition = () => readFileSync(`/proc/self/fd/${fd}`, 'utf8').trim();
  const limits = ['prlimit', `--data=${MEMORY_BYTES}`, '--core=0'];
  const node = [process.execPath, `--max-old-space-size=${HEAP_MIB}`, '--max-semi-space-size=16'];
  const command = [...limits, ...node, join(import.meta.dirname, 'child.ts'), JSON.stringify(plan)];
  // A child in an endless loop must not outlive this process.
  const child = spawn('setpriv', ['--pdeathsig=KILL', ...command], { stdio: ['ignore', 'pipe', 'pipe', fd] });
  createInterface(child.stdout!).on('line', (line) => onReport(JSON.parse(line)));
  let start = { position: '', cpuMs: 0, ms: 0 };
  const watchdog = setInterval(() => {
    const now = { position: readPosition(), cpuMs: readCpuMs(child.pid!), ms: performance.now() };
    if (now.position === '' || now.position !== start.position) start = now;
    else if (now.cpuMs - start.cpuMs > HANG_CPU_MS || now.ms - start.ms > HANG_MS) child.kill('SIGKILL');
  }, 100);
  try {
    const exit = once(child, 'exit').finally(() => clearInterval(watchdog));
    const [[status, signal], output] = await Promise.all([exit, text(child.stderr!), once(child, 'close')]);
    if (status === 0) return;
    const hangs = child.killed || status === UNSETTLED_AWAIT_STATUS;
    const cause = hangs ? 'the input hangs' : output.slice(0, 8000).trim() || `ended by ${signal}`;
    const position = readPosition();
    throw new Error(position === '' ? cause : `${cause}\nto repeat: npm run fuzz -- ${position} --inputs 1`);
  } finally {
    closeSync(fd);
  }
}

function readCpuMs(pid: number): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ').slice(11);
  return (Number(user) + Number(system)) * CPU_TICK_MS;
}
