/** Block files that lose their end after their lengths were recorded. */
import { existsSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { lengthsPath, objectPath } from '../../../src/blocker/file/layout.ts';
import { encryptStore, type NodeStore, type ObjectName } from '../../../src/blocker/index.ts';
import { MasterKey } from '../../../src/crypto/master-key.ts';
import {
  done,
  expectBytes,
  generationOf,
  joined,
  owner,
  pattern,
  readOf,
  zeros,
} from '../../contract/store-support.ts';
import { waitFor } from '../../support/wait.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const GENERATION = generationOf(5);
const KIB = 1024;
const INDEXES = [0, 3, 7, 2 ** 33];
/** Each object ends with zeros, and has another length. */
const contentOf = (index: number) => joined(pattern(1, (128 + 4 * INDEXES.indexOf(index)) * KIB), zeros(8 * KIB));
const nameOf = (index: number) => ({ generation: GENERATION, index });
const TRUNCATED = { code: 'io-error', message: expect.stringContaining('is truncated') };

describe.each(['plain', 'encrypted', 'shared'])('a %s store', (kind) => {
  const master = new MasterKey();
  let directory: string;
  let store: NodeStore;
  const open = async () => {
    const plain = await openFiles(directory, { sharedDirectory: kind === 'shared' });
    store = kind === 'encrypted' ? encryptStore(plain, master) : plain;
  };
  const reopen = () => store.close().then(() => open());
  const record = () => {
    store.lengths!.record(GENERATION);
    return reopen();
  };
  const pathOf = (index: number) => objectPath(directory, GENERATION, index);
  const read = (index: number, offset: number, length: number) => {
    const object = store.immutableObject(GENERATION, index);
    return readOf(object, offset, length).finally(() => object.release());
  };
  const listTruncated = async () => {
    const found: ObjectName[] = [];
    for await (const names of store.lengths!.listTruncated()) found.push(...names);
    return found;
  };

  beforeEach(async () => {
    directory = freshDirectory();
    await open();
    const volume = await owner(store);
    for (const index of INDEXES) {
      const object = volume.object(GENERATION, index);
      await done((waiter) => object.create(0, contentOf(index), waiter));
      object.release();
    }
    await volume.close();
  });

  afterEach(async () => {
    await store.close();
    removeDirectory(directory);
  });

  it('reads zeros beyond the end of a whole file', async () => {
    await record();
    for (const index of INDEXES) {
      const content = contentOf(index);
      expectBytes(await read(index, 0, 256 * KIB), joined(content, zeros(256 * KIB - content.length)));
    }
    expect(await listTruncated()).toEqual([]);
  });

  it.each(INDEXES)('fails the reads beyond the end of object %i, until it is restored', async (index) => {
    await record();
    const whole = readFileSync(pathOf(index));
    truncateSync(pathOf(index), whole.length - 512);
    const reads = [0, 4, 8].map((kib) => read(index, whole.length - (4 + kib) * KIB, (4 + kib) * KIB));
    for (const result of await Promise.allSettled(reads)) expect(result).toMatchObject({ reason: TRUNCATED });
    expectBytes(await read(index, 0, 4 * KIB), contentOf(index).subarray(0, 4 * KIB));
    await expect(read(index, 0, 256 * KIB)).rejects.toMatchObject(TRUNCATED);
    expect([await listTruncated(), await store.lengths!.isTruncated(nameOf(index))]).toEqual([[nameOf(index)], true]);
    writeFileSync(pathOf(index), whole);
    expectBytes(await read(index, 0, whole.length), contentOf(index));
  });

  it.each([4, 128])(
    'detects a truncation of a file that was opened before the record, by a read of %i KiB',
    async (kib) => {
      await read(0, 0, 256 * KIB);
      store.lengths!.record(GENERATION);
      await waitFor(() => expect(statSync(lengthsPath(directory, GENERATION)).size).toBeGreaterThan(0));
      truncateSync(pathOf(0), 8 * KIB);
      await expect(read(0, 8 * KIB, kib * KIB)).rejects.toMatchObject(TRUNCATED);
    },
  );

  it('keeps the recorded length when a healing leaves out the trailing zeros', async () => {
    await record();
    truncateSync(pathOf(0), 0);
    await store.restoreBlock(nameOf(0), contentOf(0).subarray(0, -8 * KIB));
    expectBytes(await read(0, 0, 256 * KIB), joined(contentOf(0), zeros(120 * KIB)));
    expect(await listTruncated()).toEqual([]);
  });

  it('reads zeros if an unrecorded file shrinks while it is open, as after a healing by another process', async () => {
    await read(0, 0, 4 * KIB);
    truncateSync(pathOf(0), 128 * KIB);
    expectBytes(await read(0, 0, 136 * KIB), contentOf(0));
  });

  it('ignores a record that is torn or damaged at any byte', async () => {
    await record();
    const path = lengthsPath(directory, GENERATION);
    const intact = readFileSync(path);
    for (let at = 0; at < intact.length; at++)
      for (const damaged of [intact.subarray(0, at), intact.with(at, intact[at]! ^ 0x40)]) {
        writeFileSync(path, damaged);
        expect(await listTruncated()).toEqual([]);
      }
    await read(0, 0, 256 * KIB);
  });

  it('removes the record with the last object, and writes none for a generation without objects', async () => {
    await record();
    const path = lengthsPath(directory, GENERATION);
    await store.remove('object', INDEXES.slice(1).map(nameOf));
    expect([existsSync(path), await listTruncated()]).toEqual([true, []]);
    await store.remove('object', [nameOf(0)]);
    await record();
    expect(existsSync(path)).toBe(false);
  });
});
