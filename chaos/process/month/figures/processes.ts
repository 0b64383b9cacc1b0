/** Measures the memory and the descriptors of the nodes' processes. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { isSystemError } from '../../../../src/base/index.ts';
import type { Cluster } from '../../cluster.ts';
import { type Breakdown, sumBy } from './series.ts';

const ROLE = /\0node\0(start|front)\0|\/src\/node\/(data|index|objects|job)\/main\.ts/;

export interface NodeProcess {
  /** The node and the role, as in `n1 data`. */
  readonly name: string;
  readonly pid: number;
}

/** Throws if the node is down. */
export function listProcesses(cluster: Cluster, node: string): NodeProcess[] {
  const processes = cluster.processesOf(node).flatMap(({ pid, commandLine }) => {
    const role = ROLE.exec(commandLine)?.findLast(Boolean);
    return role === undefined ? [] : { name: `${node} ${role === 'start' ? 'control' : role}`, pid };
  });
  for (const role of ['control', 'data'])
    if (!processes.some(({ name }) => name === `${node} ${role}`)) throw new Error(`${node} has no ${role} process`);
  return processes;
}

/** Counts anonymous memory, resident or swapped. Mapped program files are constant, and would dilute any growth. */
export function measureMemory(processes: readonly NodeProcess[]): Breakdown {
  return sumBy(
    processes.map(({ name, pid }) => {
      const status = readFileSync(`/proc/${pid}/status`, 'latin1');
      const bytesOf = (field: string) => 1024 * Number(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(status)?.[1]);
      return [name, bytesOf('RssAnon') + bytesOf('VmSwap')];
    }),
  );
}

export function countDescriptors(processes: readonly NodeProcess[]): Breakdown {
  return sumBy(
    processes.flatMap(({ name, pid }) => descriptorKinds(pid).map((kind) => [`${name} ${kind}`, 1] as const)),
  );
}

function descriptorKinds(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      return /^\w+/.exec(readlinkSync(`/proc/${pid}/fd/${descriptor}`))?.[0] ?? 'file';
    } catch (error) {
      // The process has closed it since the listing.
      if (isSystemError(error, 'ENOENT')) return [];
      throw error;
    }
  });
}
