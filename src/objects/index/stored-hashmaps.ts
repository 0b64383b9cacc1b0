/** The pages of computed hashmaps in the object index. `core/hashmaps.ts` has their keys. */

import type { Table, TableEntry } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { Request } from '../calls.ts';
import { HASHMAPS, hashmapKey, hashmapPrefix, parseHashmapKey, tagOf } from '../core/hashmaps.ts';
import { objectKey, prefixEnd } from '../core/keys.ts';
import { ZERO_HASH } from '../core/pieces.ts';
import { objectOf } from '../object-codec.ts';
import { encodeBytes, recordCodec } from '../record-codec.ts';
import type { MaintenanceTask } from './maintenance.ts';
import { entryPages, firstEntry } from './scans.ts';
import type { Steps } from './step.ts';

/** The hash of zeros is stored as no bytes. */
const pages = recordCodec<{ readonly tag: string; readonly hashes: readonly Uint8Array[] }>('hashmap page', {
  tag: { id: 1, type: 'string' },
  hashes: { id: 2, type: 'bytes', rule: 'repeated' },
});

export function hashmapPageOf(entry: TableEntry | null): { tag: string; hashes: string[] } | null {
  if (entry === null) return null;
  const { tag, hashes } = pages.decode(entry.value);
  return { tag, hashes: hashes.map((hash) => (hash.length === 0 ? ZERO_HASH : encodeBytes(hash))) };
}

export class StoredHashmaps {
  private readonly task: MaintenanceTask;
  private readonly table: Table;
  private readonly steps: Steps;

  constructor(table: Table, steps: Steps, task: MaintenanceTask) {
    this.task = task;
    this.table = table;
    this.steps = steps;
  }

  async page({ subject, page }: Request<'hashmapPage'>): Promise<readonly string[] | null> {
    const stored = hashmapPageOf(await this.table.get(hashmapKey(subject, page)));
    return stored?.tag === tagOf(subject) ? stored.hashes : null;
  }

  store({ subject, page, hashes: sent, corrects }: Request<'storeHashmapPage'>): Promise<readonly string[]> {
    const [key, tag] = [hashmapKey(subject, page), tagOf(subject)];
    return this.steps.run(null, [key], (step) => {
      const stored = hashmapPageOf(step.get(key));
      const isStored = stored?.tag === tag;
      // The data may have been damaged since the first computation.
      if (isStored && corrects === undefined) return stored.hashes;
      if (!isStored) step.grow();
      const hashes = isStored ? stored.hashes.with(corrects!, sent[corrects!]!) : sent;
      const bytes = hashes.map((hash) => Buffer.from(hash === ZERO_HASH ? '' : hash, 'hex'));
      step.put({ key, value: pages.encode({ tag, hashes: bytes }), blocks: [] });
      return hashes;
    });
  }

  /**
   * Removes the hashmaps whose object or snapshots no longer exist. The result of `records` must include all changes of
   * the registry from before its call.
   */
  async removeOrphans(records: () => Promise<readonly VolumeRecord[]>): Promise<void> {
    const ofSnapshots = new Set<string>();
    for (let entry = await firstEntry(this.task, HASHMAPS); entry !== null; ) {
      const { prefix, object } = parseHashmapKey(entry.key);
      if (object === null) ofSnapshots.add(prefix);
      else
        await this.task.attempt(objectKey(object), async () => {
          if (objectOf(await this.table.get(objectKey(object)))?.upload !== object.upload) await this.remove(prefix);
        });
      entry = await firstEntry(this.task, HASHMAPS, prefixEnd(Buffer.from(prefix)));
    }
    if (ofSnapshots.size === 0) return;
    // The registry is read after the scan, so it has each snapshot whose hashmap the scan has found.
    for (const record of await records()) if (record.kind === 'snapshot') ofSnapshots.delete(hashmapPrefix(record));
    for (const prefix of ofSnapshots) await this.remove(prefix);
  }

  private async remove(prefix: string): Promise<void> {
    for await (const entries of entryPages(this.task, Buffer.from(prefix)))
      await this.steps.run(null, [], (step) => {
        for (const { key } of entries) step.remove(key);
      });
  }
}
