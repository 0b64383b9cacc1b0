/**
 * The key slots of an encrypted store, as attributes of an object `keys`, which can be listed without listing a pool.
 * The spare copies are in the blocks pool, and everything else is in the maps pool.
 */
import { SLOT_DIRECTORIES, type SlotFiles } from '../../crypto/key-slots.ts';
import { unlessLost } from '../classes/pool.ts';
import { BLOCKS_POOL, MAPS_POOL, SUPERBLOCK } from './binding.ts';
import type { RadosClient } from './client.ts';
import { MISSING, NO_DATA, radosError } from './errors.ts';

const poolOf = (key: string) => (key.split('/')[0] === SLOT_DIRECTORIES[1] ? BLOCKS_POOL : MAPS_POOL);

export function slotFilesIn(client: RadosClient, location: string, hasClasses: () => boolean): SlotFiles {
  const name = `the store in ${location}`;

  /** With classes, the store outlives its blocks pool. The spare copies then count as lost. */
  async function readAttributes(pool: number): Promise<Map<string, Buffer>> {
    if (pool === MAPS_POOL || !hasClasses()) return readObject(pool);
    // A stalled pool must hold up this call, and not the thread that all listings share.
    await client.callIn(pool, (cluster, slot, binding) => binding.stat(cluster, slot, SUPERBLOCK, pool, 0));
    return (await unlessLost(readObject(pool))) ?? new Map();
  }

  async function readObject(pool: number): Promise<Map<string, Buffer>> {
    const { result, text } = await client.call('listing', (cluster, slot, binding) =>
      binding.readKeys(cluster, slot, pool),
    );
    if (result < 0 && result !== MISSING) throw radosError(result, `reading the key slots of ${name}`);
    const lines = text.matchAll(/^(\S+) ([0-9a-f]*)$/gm);
    return new Map(Array.from(lines, ([, key, digits]) => [key!, Buffer.from(digits!, 'hex')]));
  }

  async function change(key: string, value: Uint8Array | null): Promise<void> {
    const { result } = await client.call('listing', (cluster, slot, binding) =>
      binding.changeKey(cluster, slot, poolOf(key), key, value),
    );
    const isGone = value === null && (result === MISSING || result === NO_DATA);
    if (result < 0 && !isGone) throw radosError(result, `changing the key slots of ${name}`);
  }

  return {
    name,
    async *list(directory) {
      for (const key of (await readAttributes(poolOf(directory))).keys())
        if (key.startsWith(`${directory}/`)) yield { key };
    },
    read: async (key, maxBytes) => (await readAttributes(poolOf(key))).get(key)?.subarray(0, maxBytes) ?? null,
    write: change,
    remove: (key) => change(key, null),
    // Ceph acknowledges a change once it is durable.
    sync: () => Promise.resolve(),
  };
}
