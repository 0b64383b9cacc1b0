/** The side of a space scan that runs in the scrub process. */
import { assert, batchesOf, type Clock } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { bootId, journalBootId } from '../../daemon/boot-id.ts';
import { type RegistryState, type ScanProgress, scanSpace } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { Caller, ParametersOf } from '../../rpc/index.ts';
import { SCAN_BATCH, type ScanSummary, type ScrubParentMethods, type ScrubProcessMethods } from '../scrub/methods.ts';

/** A scan keeps sizes and owners, and so needs more memory than GC's set of ids. It has this multiple of that. */
const MEMORY_FACTOR = 4;

interface ScanEnvironment {
  readonly store: BlockStore;
  readonly clock: Clock;
  /** Calls the control process. */
  readonly request: Caller<ScrubParentMethods>;
  readonly report: (progress: ScanProgress) => void;
}

export async function runSpaceScan(
  { config, labelKeys, coversStore }: ParametersOf<ScrubProcessMethods, 'scanSpace'>,
  { store, clock, request, report }: ScanEnvironment,
): Promise<ScanSummary> {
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
    report,
  });
  for (const batch of batchesOf(volumes, SCAN_BATCH)) await request('measuredVolumes', batch);
  for (const [place, key] of labelKeys.entries())
    for (const batch of batchesOf(groups[place]!, SCAN_BATCH)) await request('measuredGroups', { key, batch });
  return { ...summary, status: coversStore ? await store.status() : null };
}

async function readRegistry(request: Caller<ScrubParentMethods>): Promise<RegistryState> {
  const { count, ...counters } = await request('captureRegistry', {});
  const records: VolumeRecord[] = [];
  while (records.length < count) records.push(...(await request('capturedRecords', { from: records.length })));
  return { records, ...counters };
}
