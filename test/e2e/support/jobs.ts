/** Finds the jobs of a cluster, and starts ones that run until they are cancelled. */
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobView } from '../../../src/api/admin.ts';
import { startCli } from './clients.ts';
import type { Cluster } from './cluster.ts';
import { eventually } from './wait.ts';

/** Waits for a running job that has made progress. */
export async function runningJob(cluster: Cluster, kind: string, via = 'n1'): Promise<JobView> {
  let found: JobView | undefined;
  await eventually(`a ${kind} job makes progress`, async () => {
    const { jobs } = await cluster.admin(via).request('listJobs');
    found = jobs.find((job) => job.kind === kind && job.state === 'running' && (job.progress?.done ?? 0) > 0);
    return found !== undefined;
  });
  return found!;
}

/** Starts an import at n1 that reads 2 MiB and then waits for more input. */
export function startStalledImport(cluster: Cluster, name: string) {
  const command = startCli(cluster, 'volume', 'import', '--format', 'raw', '-', name);
  command.child.stdin!.write(randomBytes(2 << 20));
  return command;
}

/** Restarts a cluster with more lines in each node.toml. */
export async function reconfigure(cluster: Cluster, linesOf: (name: string) => string): Promise<void> {
  const { names } = cluster;
  await cluster.down();
  for (const name of names) appendFileSync(join(cluster.directory, name, 'node.toml'), `\n${linesOf(name)}\n`);
  await cluster.up();
}
