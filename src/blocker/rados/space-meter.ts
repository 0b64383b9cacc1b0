/** Measures objects as `ceph df` counts them in STORED: the bytes of their extents, without holes. */
import type { VolumeId } from '../../base/index.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type { VolumeLog } from '../store.ts';
import { BLOCK, HEADER, JOURNAL, PAGE, WRITES } from './binding.ts';
import type { RadosClient } from './client.ts';
import { MISSING, radosError } from './errors.ts';
import { possibleSlots, readList, segmentsIn } from './volume-log.ts';

const NOT_SUPPORTED = -95;

export function radosSpaceMeter(
  client: RadosClient,
  peekLog: (volume: VolumeId) => Promise<VolumeLog | null>,
): SpaceMeter {
  const sizeOf = async (kind: number, first: number, second: number) =>
    (await storedBytes(client, kind, first, second)) ?? 0;
  return {
    sizesOf: (kind, names) =>
      Promise.all(names.map(({ generation, index }) => sizeOf(kind === 'object' ? BLOCK : PAGE, generation, index))),
    overheadOf: async () => 0,
    async sizeOfLog(volume) {
      let bytes = await sizeOf(HEADER, volume, 0);
      const listed = await readList(client, volume);
      for (const segment of segmentsIn(listed)) bytes += await sizeOf(JOURNAL, volume, segment);
      for (const slot of await possibleSlots(client, volume, listed)) bytes += await sizeOf(WRITES, volume, slot);
      return bytes;
    },
    peekLog,
  };
}

/** Returns null if the object does not exist. An erasure-coded pool has no extent maps, so holes count there. */
export async function storedBytes(
  client: RadosClient,
  kind: number,
  first: number,
  second: number,
): Promise<number | null> {
  const call = async (window: 'extents' | 'read', method: 'sumExtents' | 'stat') =>
    (await client.call(window, (cluster, slot, binding) => binding[method](cluster, slot, kind, first, second))).result;
  // Only block objects have holes.
  let result = kind === BLOCK ? await call('extents', 'sumExtents') : NOT_SUPPORTED;
  if (result === NOT_SUPPORTED) result = await call('read', 'stat');
  if (result < 0 && result !== MISSING) throw radosError(result, `measuring object ${first}/${second}`);
  return result === MISSING ? null : result;
}
