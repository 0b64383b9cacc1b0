/** I/O that goes on while a soak does its worst: fio writes, reads back and verifies. */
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
  /** Who owns the volume once its client has begun. */
  readonly owner: string;
  /** Where its client is attached. */
  readonly node: string;
}

export interface LoadResult {
  readonly writes: number;
  /** The longest that one of them took. */
  readonly longestWriteMs: number;
  /** What went wrong; empty if nothing. */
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
  // Whoever started it awaits it later; a failure before that is not lost.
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
    // The last fault may still be under way: the owner is not reached, or dies before it answers.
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
