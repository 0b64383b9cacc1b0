/** Background I/O during a soak: fio writes, reads back and verifies. */
import type { Cluster } from './cluster.ts';
import type { AtEnd } from './ending.ts';
import { type FioResult, runFio } from './fio.ts';
import { eventually } from './wait.ts';

const RATE = 100;
const SIZE = '64M';
/** fio requires a run time; no soak takes a month. */
const LONGEST_SECONDS = 30 * 24 * 3600;

export interface Load {
  readonly volume: string;
  /** The node that owns the volume once its client has started. */
  readonly owner: string;
  /** The node at which its client is attached. */
  readonly node: string;
}

export interface LoadResult {
  readonly writes: number;
  /** The maximum write latency. */
  readonly longestWriteMs: number;
  /** The problems found, if any. */
  readonly problems: readonly string[];
}

/** Creates the volumes and starts fio on them. It runs until `finish`, which also checks the volumes. */
export async function startLoads(
  cluster: Cluster,
  atEnd: AtEnd,
  loads: readonly Load[],
): Promise<{ finish(): Promise<LoadResult> }> {
  for (const { volume, owner } of loads) await cluster.createVolume(volume, SIZE, owner);
  const stop = new AbortController();
  const job = { seconds: LONGEST_SECONDS, rate: RATE, stop: stop.signal };
  const ended = Promise.all(loads.map(({ volume, node }) => runFio(atEnd, { ...job, uri: cluster.uri(volume, node) })));
  // The caller awaits this later, so an earlier failure is not lost.
  ended.catch(() => undefined);
  for (const { volume, owner, node } of loads) {
    await eventually(`fio writes to ${volume}`, async () => (await cluster.info(volume)).allocatedBytes > 0);
    if (owner === node) continue;
    await eventually(`${volume} has followed its writer`, async () => (await cluster.owner(volume)) === node);
    await cluster.migrate(volume, owner);
  }
  return {
    async finish() {
      stop.abort();
      return judge(cluster, loads, await ended);
    },
  };
}

async function judge(cluster: Cluster, loads: readonly Load[], results: readonly FioResult[]): Promise<LoadResult> {
  const problems = results.flatMap(({ status, stdout, stderr }, place) =>
    status === 0 ? [] : [`fio on ${loads[place]?.volume} ended with ${status}:\n${stderr}${stdout.slice(0, 2_000)}`],
  );
  for (const { volume } of loads) {
    // The last fault may still be in progress: the owner may be unreachable, or die before it responds.
    const { ok, problems: found } = await eventually(`${volume} is checked`, async () => {
      const { error, stderr, value } = await cluster.cli(['volume', 'check', volume]);
      if (error?.code === 'unavailable' || error?.code === 'timeout') return null;
      if (value === null) throw new Error(`the check of ${volume} has failed: ${stderr}`);
      return value as { ok: boolean; problems?: string[] };
    });
    if (!ok) problems.push(`the check of ${volume} finds: ${JSON.stringify(found)}`);
  }
  const longestWriteMs = Math.round(Math.max(...results.map(({ maxWriteMs }) => maxWriteMs)));
  return { writes: results.reduce((sum, { writes }) => sum + writes, 0), longestWriteMs, problems };
}
