/** Runs the backup commands of the site benchmark, and measures their time and the memory of all processes. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { sleep } from '../../../chaos/process/wait.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { groupMembers, readPidFile } from '../../../src/daemon/processes.ts';
import type { Site } from './site.ts';

const SAMPLE_MS = 200;

export interface Measured<Result> {
  readonly result: Result;
  readonly seconds: number;
  /** The peaks of resident memory: of the command, of the largest process of a node, and of the sum of all. */
  readonly peakMib: { command: number; node: number; total: number };
}

function start({ cluster, undoing }: Site, args: readonly string[]) {
  const line = [LAUNCHER, 'backup', ...args, '--json', '--socket', cluster.node('n1').adminSocket];
  const running = promisify(execFile)(process.execPath, line, { maxBuffer: 64 << 20 });
  undoing.atEnd(() => running.child.kill('SIGKILL'));
  return running;
}

export async function measure<Result>(site: Site, ...args: string[]): Promise<Measured<Result>> {
  const { directory, names } = site.cluster;
  const daemons = names.map((name) => readPidFile(nodePaths(directory, name).pid)!);
  const peakMib = { command: 0, node: 0, total: 0 };
  const startedMs = performance.now();
  const running = start(site, args);
  const sampler = setInterval(() => {
    const [command, nodes] = [residentMib(running.child.pid!), daemons.flatMap(groupMembers).map(residentMib)];
    peakMib.command = Math.max(peakMib.command, command);
    peakMib.node = Math.max(peakMib.node, ...nodes);
    peakMib.total = Math.max(
      peakMib.total,
      nodes.reduce((sum, each) => sum + each, command),
    );
  }, SAMPLE_MS);
  const { stdout } = await running.finally(() => clearInterval(sampler));
  return { result: JSON.parse(stdout), seconds: (performance.now() - startedMs) / 1000, peakMib };
}

/** Kills a command with SIGKILL once `isDue`. Throws if it ends before that. */
export async function killWhen(site: Site, args: readonly string[], isDue: () => Promise<boolean>): Promise<void> {
  const running = start(site, args);
  const { child } = running;
  const ended = running.then(() => 'it has succeeded', String);
  while (child.exitCode === null && child.signalCode === null && !(await isDue())) await sleep(20);
  child.kill('SIGKILL');
  const outcome = await ended;
  assert(child.signalCode === 'SIGKILL', `the command has ended before it was killed: ${outcome}`);
}

function residentMib(pid: number): number {
  try {
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0) / 1024;
  } catch {
    // The process has exited.
    return 0;
  }
}
