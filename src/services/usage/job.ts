/** The job that measures space. It reads the store directly and at a low priority. */
import { assert, batchesOf } from '../../base/index.ts';
import { bootId, journalBootId } from '../../daemon/boot-id.ts';
import { jobServer } from '../../daemon/job/serve.ts';
import { type RegistryState, scanSpace } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { SCAN_BATCH, type ScanParentMethods, SPACE_SCAN_JOB } from './methods.ts';

/** A scan keeps sizes and owners, and so needs more memory than GC's set of ids. It has this multiple of that. */
const MEMORY_FACTOR = 4;

export const serveSpaceScan = jobServer(SPACE_SCAN_JOB, async ({ config, labelKeys, coversStore }, job) => {
  const { clock, request } = job;
  job.lowerCpuPriority();
  const { store } = await job.openNode(config);
  const { meter } = store;
  assert(meter !== undefined, 'a store that another process can open has a meter');
  const { volumes, groups, ...summary } = await scanSpace({
    store,
    meter,
    bootId: journalBootId(config, bootId()),
    clock,
    readRegistry: () => readRegistry(request),
    labelKeys,
    coversStore,
    memoryBytes: config.gc.memoryBytes * MEMORY_FACTOR,
    report: (progress) => job.notifyProgress('scanned', progress),
  });
  for (const batch of batchesOf(volumes, SCAN_BATCH)) await request('measuredVolumes', batch);
  for (const [place, key] of labelKeys.entries())
    for (const batch of batchesOf(groups[place]!, SCAN_BATCH)) await request('measuredGroups', { key, batch });
  if (!coversStore) return { ...summary, status: null };
  return { ...summary, status: { ...(await store.status()), reserveBytes: (await store.reserveBytes?.()) ?? 0 } };
});

async function readRegistry(request: Caller<ScanParentMethods>): Promise<RegistryState> {
  const { count, ...counters } = await request('captureRegistry', {});
  const records: VolumeRecord[] = [];
  while (records.length < count) records.push(...(await request('capturedRecords', { from: records.length })));
  return { records, ...counters };
}
