/** The trash, GC, the scrub, the disk caches and the write log. */
import { isExplained, poll, STEADY_NODE } from './commands.ts';
import type { FleetContext } from './guests/fleet.ts';

type UpkeepContext = Pick<FleetContext, 'request' | 'faults' | 'count' | 'violation'>;

/** `now` ends the two hours for which deleted objects keep their data, so no download may be in flight. */
export async function collectGarbage({ request, faults, violation }: UpkeepContext, now: boolean): Promise<void> {
  const startedMs = performance.now();
  const { cycle } = await request('collect', { query: { now } });
  const { last } = await poll(
    () => request('collectionStatus'),
    (status) => (status.last?.cycle ?? 0) >= cycle,
  );
  if (last?.error && !isExplained(faults, startedMs, last.error.code)) violation('gc', JSON.stringify(last));
}

/** A scrub that the day's fault has stalled is resumed once that is `repaired`, instead of five minutes later. */
export async function scrub(month: UpkeepContext, repaired?: Promise<void>): Promise<void> {
  const { request, faults, count, violation } = month;
  const startedMs = performance.now();
  const { run } = await request('startScrub');
  const { last, running } = await poll(
    () => request('scrubStatus'),
    (status) => (status.last?.run ?? 0) >= run || Boolean(status.running?.error),
  );
  if (running?.error) {
    if (!repaired || !isExplained(faults, startedMs, running.error.code))
      return violation('scrub', JSON.stringify(running));
    await repaired;
    count('resumedScrubs');
    return scrub(month);
  }
  count('scrubbedBytes', last!.bytes);
  if (!last!.ok || last!.objects === 0) violation('scrub', JSON.stringify(last));
}

/** Waits until the leader has purged all entries except `kept`. */
export async function awaitTrashExpiry({ request }: FleetContext, kept: string | undefined): Promise<void> {
  await poll(
    () => request('listTrash', { query: {} }),
    (entries) => entries.every(({ name }) => name === kept),
  );
}

/** Requires new hits since the last call. Only the steady node's counter never starts again. */
export async function checkDiskCaches({ request, count, violation }: UpkeepContext): Promise<void> {
  const { nodes } = await request('clusterStatus');
  const hits = nodes.find(({ name }) => name === STEADY_NODE)?.probes?.diskCache?.hits;
  const earlier = count('diskCacheHits', 0);
  if (hits === undefined || hits <= earlier) violation('cache', `${STEADY_NODE} had ${earlier} hits, and now ${hits}`);
  else count('diskCacheHits', hits - earlier);
}

/** Requires new logged writes since the last call, at the steady node. */
export async function checkWriteLog({ cluster, count, violation }: FleetContext): Promise<void> {
  const metrics = await cluster.admin(STEADY_NODE).metrics();
  const writes = Number(/^archipelago_write_log_writes_total\S* (\d+)$/m.exec(metrics)?.[1]);
  const earlier = count('loggedWrites', 0);
  if (writes > earlier) count('loggedWrites', writes - earlier);
  else violation('log', `${STEADY_NODE} had logged ${earlier} writes, and now ${writes}`);
}
