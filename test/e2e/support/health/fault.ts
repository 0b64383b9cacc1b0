/** A row of the table of health findings, and the steps that several rows share. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, stringify } from 'smol-toml';
import { vi } from 'vitest';
import type { PrepareDirectory } from '../../../../chaos/process/cluster.ts';
import type { HealthCode, Severity } from '../../../../src/api/health/codes.ts';
import type { Cluster } from '../cluster.ts';
import { atTestEnd, run, runToEnd } from '../processes.ts';

export const PATIENCE = { timeout: 150_000, interval: 1000 };

type Repair = () => unknown;

export interface Fault {
  readonly name: string;
  /** These must appear. Others may, as consequences. */
  readonly findings: Partial<Record<HealthCode, Severity>>;
  /** A name that the first of these findings must list as affected. */
  readonly affects?: string;
  /** The node that is queried; n1 by default. */
  readonly via?: string;
  /** The repair must leave the cluster without any finding. */
  cause(cluster: Cluster): Promise<Repair>;
}

export const storeOf = (cluster: Cluster, ...path: string[]) => join(cluster.directory, 'store', ...path);
export const configOf = (cluster: Cluster, node: string) => join(cluster.directory, node, 'node.toml');

/** Mounts a file system that tests can fill and freeze, and whose free space does not depend on the machine. */
export function ownDisk(subdirectory: string): PrepareDirectory {
  return async (directory, atEnd) => {
    const [image, path] = [`${directory}.${subdirectory}.image`, join(directory, subdirectory)];
    await run('mke2fs', ['-q', '-t', 'ext4', '-m', '0', image, '1G']);
    await run('mount', ['--mkdir', '-o', 'loop', image, path]);
    atEnd(() => run('umount', ['--lazy', path]));
    await run('rmdir', [join(path, 'lost+found')]);
  };
}

export async function freeze(path: string): Promise<Repair> {
  const thaw = () => runToEnd('fsfreeze', ['--unfreeze', path]);
  atTestEnd(thaw);
  await run('fsfreeze', ['--freeze', path]);
  return thaw;
}

export function pauseProcess(pid: number): Repair {
  process.kill(pid, 'SIGSTOP');
  // Its node may have replaced it.
  return () => runToEnd('kill', ['-CONT', String(pid)]);
}

export async function restart(cluster: Cluster, node: string, whileStopped?: () => unknown): Promise<void> {
  await cluster.terminate(node);
  await whileStopped?.();
  await cluster.start(node);
  await vi.waitFor(() => cluster.admin(node).checkReady(), PATIENCE);
}

/** Restarts a node with these keys or tables in its node.toml. */
export async function reconfigure(cluster: Cluster, node: string, settings: object): Promise<Repair> {
  const file = configOf(cluster, node);
  const original = readFileSync(file, 'utf8');
  await restart(cluster, node, () => writeFileSync(file, stringify({ ...parse(original), ...settings })));
  return () => restart(cluster, node, () => writeFileSync(file, original));
}
