/** Measures objects as `ceph df` counts them in STORED: the bytes of their extents, without holes. */
import type { VolumeId } from '../../base/index.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type { CollectedKind, ObjectName, VolumeLog } from '../store.ts';
import { HEADER, isBlock, JOURNAL, poolOf, WRITES } from './binding.ts';
import type { NativeCall, RadosClient } from './client.ts';
import { MISSING, radosError } from './errors.ts';
import { possibleSlots, readList, segmentsIn } from './volume-log.ts';

const NOT_SUPPORTED = -95;

/** Returns the binding's kind of an object, which selects its pool. Null if no pool has it. */
export type KindOf = (name: ObjectName) => Promise<number | null>;

export function radosSpaceMeter(
  client: RadosClient,
  kinds: Record<CollectedKind, KindOf>,
  peekLog: (volume: VolumeId) => Promise<VolumeLog | null>,
): SpaceMeter {
  const sizeOf = async (kind: number | null, first: number, second: number) =>
    (kind === null ? null : await storedBytes(client, kind, first, second)) ?? 0;
  return {
    sizesOf: (kind, names) =>
      Promise.all(names.map(async (name) => sizeOf(await kinds[kind](name), name.generation, name.index))),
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
  const call =
    (method: 'sumExtents' | 'stat'): NativeCall =>
    (cluster, slot, binding) =>
      binding[method](cluster, slot, kind, first, second);
  // Only block objects have holes.
  let result = isBlock(kind) ? (await client.call('extents', call('sumExtents'))).result : NOT_SUPPORTED;
  if (result === NOT_SUPPORTED) ({ result } = await client.callIn(poolOf(kind, first), call('stat')));
  if (result < 0 && result !== MISSING) throw radosError(result, `measuring object ${first}/${second}`);
  return result === MISSING ? null : result;
}
