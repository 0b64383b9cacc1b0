/** The directories, peer servers and clusters of benchmarks, which end with the work that uses them. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster, killProcessesNaming } from '../../chaos/process/cluster.ts';
import { sleep } from '../../chaos/process/wait.ts';

/** Runs `body` in a directory that is removed afterwards. An early exit also kills the processes that name it. */
export async function inDirectory<Result>(body: (directory: string) => Promise<Result>): Promise<Result> {
  const directory = mkdtempSync(join(tmpdir(), 'bench-'));
  const remove = () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  const abandon = () => {
    killProcessesNaming(directory);
    remove();
  };
  process.on('exit', abandon);
  try {
    return await body(directory);
  } finally {
    process.off('exit', abandon);
    remove();
  }
}

/** Starts a server and waits until its socket exists. */
export async function startServer(command: string, args: readonly string[], socket: string): Promise<ChildProcess> {
  const child = spawn(command, [...args], { stdio: ['ignore', 'ignore', 'inherit'] });
  const failed = once(child, 'exit').then(() => {
    throw new Error(`${command} ended before its socket was there`);
  });
  failed.catch(() => undefined); // The loop below observes the failure.
  while (!existsSync(socket)) await Promise.race([failed, sleep(20)]);
  return child;
}

export async function stopServer(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exit = once(child, 'exit');
  child.kill('SIGTERM');
  await exit;
}

/** Runs `body` with three nodes in the directory, and kills them afterwards. `options` are passed to `up`. */
export async function withCluster<Result>(
  directory: string,
  body: (cluster: Cluster) => Promise<Result>,
  options: readonly string[] = [],
): Promise<Result> {
  const cluster = new Cluster(directory);
  try {
    await cluster.up('--nodes', '3', ...options);
    return await body(cluster);
  } finally {
    await cluster.endEverything();
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1
    ? (sorted[middle] as number)
    : ((sorted[middle - 1] as number) + (sorted[middle] as number)) / 2;
}
