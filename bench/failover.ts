/**
 * Failover time: the I/O pause after an owner is killed or paused, and the takeover of 500 volumes.
 *
 * `owner` alternates SIGKILL and SIGSTOP of the owner, which is also the Raft leader in half of the runs. A run
 * measures the longest gap between acknowledgements at a surviving node, so it includes the lease, the election and the
 * takeover. With SIGSTOP the owner has its own writer, which continues when the owner resumes. Afterwards all nodes
 * must read the acknowledged data, and the map must pass its check. `bench/rados.ts` compares the takeover with librbd.
 *
 * `many` kills a node with 500 volumes, each with a writer at another node.
 *
 * Arguments: `--case a,b` (owner, many); `--runs N` (default 50); `--volumes N` (default 500).
 */
import { parseArgs } from 'node:util';
import { measureMany } from './failover/many.ts';
import { measureOwner } from './failover/owner.ts';
import type { BenchResult } from './main.ts';
import { inDirectory, withCluster } from './support/processes.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      case: { type: 'string', default: 'owner,many' },
      runs: { type: 'string', default: '50' },
      volumes: { type: 'string', default: '500' },
    },
  });
  const picked = values.case.split(',');
  return inDirectory((directory) =>
    withCluster(directory, async (cluster) => [
      ...(picked.includes('owner') ? await measureOwner(cluster, Number(values.runs)) : []),
      ...(picked.includes('many') ? await measureMany(cluster, Number(values.volumes)) : []),
    ]),
  );
}
