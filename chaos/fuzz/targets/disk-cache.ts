/** The index files of the disk cache, with a valid checksum around the damage. */
import assert from 'node:assert/strict';
import { ArchipelagoError, crc32, type Generation } from '../../../src/base/index.ts';
import { checkIndex, encodeIndex, loadIndex } from '../../../src/blocker/disk-cache/index-file.ts';
import { SlotTable } from '../../../src/blocker/disk-cache/slot-table.ts';
import { bigEndian, type Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

const SLOTS = 16;

export function fuzzCacheIndex(mutator: Mutator): void {
  const written = new SlotTable(SLOTS);
  mutator.several(SLOTS, (slot) => written.set(slot, { generation: 7 as Generation, index: slot % 3 }, slot, 9, 0));
  const content = mutator.bytes(encodeIndex('stamp', written, { first: 0, length: SLOTS }, () => true).subarray(0, -4));
  const file = mutator.bytes(Buffer.concat([content, bigEndian(4, crc32(content))]), 0.05);
  const length = checkIndex(file, 'stamp');
  if (length === 0 || length > SLOTS) throw new ArchipelagoError('corrupt', 'the segment is dropped');
  const table = new SlotTable(3 * SLOTS);
  mustSucceed(() => loadIndex(file, table, SLOTS));
  for (const [slot, generation] of table.generations.entries()) {
    if (generation === 0) continue;
    assert(slot >= SLOTS && slot < SLOTS + length, 'an entry stays within its segment');
    const name = { generation: generation as Generation, index: table.indexes[slot]! };
    assert.equal(table.find(name, table.chunks[slot]!), slot);
  }
}
