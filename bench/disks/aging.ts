/** Ages a disk as a snapshot schedule does. All backends receive the same writes. */
import { forEachBounded, Prng } from '../../src/base/index.ts';
import { DATA, withNbd } from '../support/nbd.ts';
import type { Backend, Disk, Snapshot } from './backend.ts';
import type { Aging } from './loads.ts';

export const WRITE_BYTES = 4096;
const QUEUE_DEPTH = 4;
const SEED = 1;

/** Returns the snapshots that are kept. */
export function age(signal: AbortSignal, backend: Backend, disk: Disk, aging: Aging): Promise<Snapshot[]> {
  const prng = new Prng(SEED);
  const pickOffset = () => prng.below(aging.sizeBytes / WRITE_BYTES) * WRITE_BYTES;
  const data = DATA.subarray(0, WRITE_BYTES);
  return backend.withExport(disk, (uri) =>
    withNbd(uri, async (client) => {
      const kept: Snapshot[] = [];
      for (let round = 0; round < aging.snapshots; round++) {
        signal.throwIfAborted();
        kept.push(await disk.snapshot());
        if (kept.length > aging.keptSnapshots) await kept.shift()?.remove();
        const offsets = Array.from({ length: aging.writesPerSnapshot }, pickOffset);
        await forEachBounded(offsets, QUEUE_DEPTH, (offset) => client.write(offset, data));
        await client.flush();
      }
      return kept;
    }),
  );
}
