/**
 * The adoption job computes one plan for `gc adopt`. That decodes and compares several whole registries, which
 * would keep the control process from renewing leases for seconds. It changes nothing.
 */
import { batchesOf, pause } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import { type JobContext, jobServer } from '../../daemon/job/serve.ts';
import { Registry, type StoredEntry } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { localBasesOf } from '../registry-backup/local-bases.ts';
import { readCopies } from '../registry-backups.ts';
import { computePlan } from './adoption.ts';
import { ADOPTION_JOB, type AdoptionParentMethods, BATCH_ITEMS } from './methods.ts';

const STORE_POLL_MS = 60_000;

type AdoptionContext = JobContext<AdoptionParentMethods>;

export const serveAdoption = jobServer(ADOPTION_JOB, async ({ config }, job) => {
  const { store } = await job.openNode(config);
  const reading = new AbortController();
  void pollStore(store, job, reading.signal);
  // The backups are too large to pass through the control process.
  const parts = await readCopies(store.backups).finally(() => reading.abort());
  const registry = await readRegistry(job);
  const request: Caller<DataMethods> = (name, parameters) =>
    job.request('callDataProcess', { name, parameters }) as Promise<never>;
  const plan = await computePlan(
    {
      clusterId: config.clusterId,
      registry,
      clock: job.clock,
      request,
      localBases: localBasesOf(config, store.keys?.master.deriveNodeKey()),
    },
    parts,
  );
  for (const [list, value] of Object.entries(plan)) {
    if (!Array.isArray(value)) continue;
    for (const items of batchesOf<unknown>(value.splice(0), BATCH_ITEMS)) await job.request('planned', { list, items });
  }
  return plan;
});

/** Finding the backups may list the whole store, without progress reports. It may continue while the store responds. */
async function pollStore(store: NodeStore, job: AdoptionContext, signal: AbortSignal): Promise<void> {
  for (;;) {
    await pause(job.clock, STORE_POLL_MS, signal);
    if (signal.aborted) return;
    const [read] = await Promise.allSettled([store.incarnation()]);
    if (read.status === 'fulfilled') job.notify('storeResponded', {});
  }
}

async function readRegistry(job: AdoptionContext): Promise<Registry> {
  const entries: StoredEntry[] = [];
  for (;;) {
    const batch = await job.request('nextEntries', {});
    if (batch.length === 0) break;
    for (const { key, base64 } of batch) entries.push({ key, value: Buffer.from(base64, 'base64') });
  }
  const registry = new Registry();
  registry.load(entries);
  return registry;
}
