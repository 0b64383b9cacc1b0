/** Drops, corrupts or deletes a disk cache that has the volume's data. No read may fail or change. */
import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isSystemError, type Prng } from '../../../../src/base/index.ts';
import { CHUNK_BYTES } from '../../../../src/blocker/chunk-table.ts';
import { sleep } from '../../wait.ts';
import { command } from '../commands.ts';
import type { Range } from '../content.ts';
import { type Guest, withGuest } from '../guest.ts';
import type { Volume } from '../model.ts';
import type { Operator } from '../operator.ts';
import { pick } from '../random.ts';
import { migrate } from '../steps.ts';
import type { Activities } from './activity.ts';

const MAX_CHUNKS = 8;
/** The cache writes its chunks from memory to the disk once a second. */
const WRITE_OUT_MS = 1500;

/** Changes some bytes of each file in place, since the cache keeps its files open. */
async function corrupt(directory: string, prng: Prng): Promise<void> {
  try {
    for (const name of await readdir(directory)) {
      const file = await open(join(directory, name), 'r+');
      try {
        const { size } = await file.stat();
        for (let at = 0; at < size; at += CHUNK_BYTES)
          if (prng.chance(0.3)) await file.write('damage', at + prng.below(Math.min(CHUNK_BYTES, size - at)));
      } finally {
        await file.close();
      }
    }
  } catch (error) {
    // The node has evicted a file meanwhile, or another operator has deleted the directory.
    if (!isSystemError(error, 'ENOENT')) throw error;
  }
}

async function eachChunk({ content }: Volume, access: (range: Range) => Promise<boolean>): Promise<boolean> {
  for (let chunk = Math.min(MAX_CHUNKS, Math.floor(content.sizeBytes / CHUNK_BYTES)) - 1; chunk >= 0; chunk--)
    if (!(await access({ offset: chunk * CHUNK_BYTES, length: CHUNK_BYTES }))) return false;
  return true;
}

/** @param directory has a subdirectory for each node. */
export function diskCacheActivities(directory: string): Activities {
  const drop = (operator: Operator, volume: Volume) => command(operator, volume, 'dropCaches', {});
  return {
    damageDiskCache: {
      weight: 2,
      async run(operator, volume) {
        const { prng, site } = operator;
        const node = operator.exposedNode();
        const read = (guest: Guest) => eachChunk(volume, (range) => guest.read(range));
        await migrate(operator, volume, node);
        await withGuest(operator, volume, (guest) => eachChunk(volume, (range) => guest.write(range, 'write')), node);
        await sleep(WRITE_OUT_MS);
        await withGuest(operator, volume, read, node);
        await operator.awaitFault();
        const fault = pick(prng, ['drop', 'corrupt', 'delete'] as const);
        volume.history.add(`${fault} the disk cache of ${node}`);
        site.count(`diskCache.${fault}`);
        if (fault === 'drop') await drop(operator, volume);
        else if (fault === 'corrupt') await corrupt(join(directory, node), prng);
        else await rm(join(directory, node), { recursive: true, force: true, maxRetries: 10 });
        await withGuest(operator, volume, read, node);
        // A drop ends the suspension of a damaged cache, which would otherwise be off for much of the run.
        if (fault !== 'drop' && prng.chance(0.5)) await drop(operator, volume);
      },
    },
  };
}
