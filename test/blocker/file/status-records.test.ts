/** Node status records in a directory: torn writes, and the space that they use. */
import { closeSync, openSync, statSync, writeSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type NodeStore, STATUS_RECORD_BYTES } from '../../../src/blocker/index.ts';
import { expectBytes, pattern } from '../../contract/store-support.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const SLOT_BYTES = 512;

describe('a node status record', () => {
  let directory: string;
  let store: NodeStore;

  beforeEach(async () => {
    directory = freshDirectory();
    store = await openFiles(directory);
  });

  afterEach(async () => {
    await store.close();
    removeDirectory(directory);
  });

  /** Simulate a write that a power failure has torn. */
  function tear(slot: number): void {
    const fd = openSync(`${directory}/notes/n1`, 'r+');
    writeSync(fd, Buffer.alloc(100, 0xee), 0, 100, slot * SLOT_BYTES + 50);
    closeSync(fd);
  }

  it.each([4, 5])('falls back to the previous one if write %i was torn', async (count) => {
    for (let seed = 1; seed <= count; seed++) await store.writeStatusRecord('n1', pattern(seed, STATUS_RECORD_BYTES));
    tear(count % 2);
    expectBytes((await store.readStatusRecord('n1')) as Uint8Array, pattern(count - 1, STATUS_RECORD_BYTES));
    await store.writeStatusRecord('n1', pattern(99, STATUS_RECORD_BYTES));
    expectBytes((await store.readStatusRecord('n1')) as Uint8Array, pattern(99, STATUS_RECORD_BYTES));
  });

  it('needs no more space than the first one', async () => {
    await store.writeStatusRecord('n1', pattern(1, STATUS_RECORD_BYTES));
    const { size, blocks, ino } = statSync(`${directory}/notes/n1`);
    for (let seed = 2; seed <= 9; seed++) await store.writeStatusRecord('n1', pattern(seed, STATUS_RECORD_BYTES));
    expect(statSync(`${directory}/notes/n1`)).toMatchObject({ size, blocks, ino });
  });
});
