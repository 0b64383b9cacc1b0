/** The records of the object index. The encoded values are those that 0.3.0 stores, and must stay readable. */
import { describe, expect, it } from 'vitest';
import type { Generation, VolumeId } from '../../src/base/index.ts';
import type { TableEntry } from '../../src/mapper/index.ts';
import * as codec from '../../src/objects/codec.ts';
import type { ObjectRecord, Tombstone } from '../../src/objects/core/records.ts';
import * as objectCodec from '../../src/objects/object-codec.ts';
import { containersIn, objectsIn, packList } from '../../src/objects/packed-list.ts';

const key = Buffer.from('k');
const blocks = [{ generation: 3 as Generation, first: 1, count: 2 }];
const headers = { 'x-a': 'é' };
const size = 2 ** 40 + 1;
const root = { generation: 5 as Generation, sequence: 6, checksum: 0xfffffffe, blocks: 7 };
const etag = '00112233445566778899aabbccddeeff';
const snapshotId = 9 as VolumeId;

const account = { containers: 1, objects: 2, bytes: size, createdAtMs: 4, headers };
const container = { objects: 2, bytes: size, createdAtMs: 4, modifiedAtMs: 5, headers };
const times = { modifiedAtMs: 1_800_000_000_123, deleteAt: 1_900_000_000 };
const object: ObjectRecord = {
  upload: 'u1',
  size,
  blockBytes: 4 << 20,
  blocks,
  snapshot: null,
  etag,
  contentType: 'a/b',
  headers,
  ...times,
};
const snapshotCopy: ObjectRecord = { ...object, blocks: [], etag: 'snapshot-9', snapshot: { id: snapshotId, root } };
const tombstone: Tombstone = { epoch: 2, atMs: 3.5, snapshot: null, etag, modifiedAtMs: 5 };
const tombstoneEntry = (at: Uint8Array, record: Tombstone) => objectCodec.tombstoneEntry(at, record, []);

function format<Record extends object>(
  name: string,
  record: Record,
  encode: (key: Uint8Array, record: Record) => TableEntry,
  decode: (entry: TableEntry | null) => Record | null,
  base64: string,
): void {
  describe(`the record of ${name}`, () => {
    const stored = {
      key,
      value: Buffer.from(base64, 'base64'),
      blocks: 'blocks' in record ? (record.blocks as typeof blocks) : [],
    };

    it('is written and read in the released format', () => {
      const entry = encode(key, record);
      expect({ ...entry, value: Buffer.from(entry.value) }).toEqual(stored);
      // Records travel as JSON, which omits inherited fields.
      for (const value of [stored.value, Uint8Array.from(stored.value)])
        expect(JSON.parse(JSON.stringify(decode({ ...stored, value })))).toEqual(record);
      expect(decode(null)).toBeNull();
    });

    it('is refused if it has another version or is truncated', () => {
      for (const version of [0, 3]) {
        const value = Uint8Array.of(version, ...stored.value.subarray(1));
        expect(() => decode({ ...stored, value })).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
      }
      const truncated = { ...stored, value: stored.value.subarray(0, 4) };
      expect(() => decode(truncated)).toThrow(expect.objectContaining({ code: 'corrupt', cause: expect.any(Error) }));
    });
  });
}

format(
  'an account',
  account,
  codec.accountEntry,
  codec.accountOf,
  'AQkAAAAAAADwPxEAAAAAAAAAQBkAEAAAAABwQiEAAAAAAAAQQCoJCgN4LWESAsOp',
);
format(
  'a container',
  container,
  codec.containerEntry,
  codec.containerOf,
  'AQkAAAAAAAAAQBEAEAAAAABwQhkAAAAAAAAQQCEAAAAAAAAUQCoJCgN4LWESAsOp',
);
format(
  'an object',
  object,
  objectCodec.objectEntry,
  objectCodec.objectOf,
  'AQoCdTERABAAAAAAcEIYgICAAiIQABEiM0RVZneImaq7zN3u/yoDYS9iMQCwB8WFMXpCOQAAAMDsT9xBQgkKA3gtYRICw6k=',
);
format(
  'an empty object',
  { ...object, size: 0, blocks: [], contentType: '', headers: {}, deleteAt: null },
  objectCodec.objectEntry,
  objectCodec.objectOf,
  'AQoCdTEYgICAAiIQABEiM0RVZneImaq7zN3u/zEAsAfFhTF6Qg==',
);
format(
  'a snapshot copy',
  snapshotCopy,
  objectCodec.objectEntry,
  objectCodec.objectOf,
  'AQoCdTERABAAAAAAcEIYgICAAioDYS9iMQCwB8WFMXpCOQAAAMDsT9xBQgkKA3gtYRICw6lKLAkAAAAAAAAiQBIhCQAAAAAAABRAEQAAAAAAABhAGP7///8PIQAAAAAAABxA',
);
format(
  'a copy of an empty snapshot',
  { ...snapshotCopy, snapshot: { id: snapshotId, root: null } },
  objectCodec.objectEntry,
  objectCodec.objectOf,
  'AQoCdTERABAAAAAAcEIYgICAAioDYS9iMQCwB8WFMXpCOQAAAMDsT9xBQgkKA3gtYRICw6lKCQkAAAAAAAAiQA==',
);
format('a disk layout', { size, blockBytes: 4 << 20, blocks }, codec.diskEntry, codec.diskOf, 'AQkAEAAAAABwQhCAgIAC');
format(
  'a tombstone',
  tombstone,
  tombstoneEntry,
  objectCodec.tombstoneOf,
  'AQkAAAAAAAAAQBEAAAAAAAAMQBoQABEiM0RVZneImaq7zN3u/yEAAAAAAAAUQA==',
);
format(
  'the tombstone of a snapshot copy',
  { ...tombstone, snapshot: snapshotId, etag: 'snapshot-9' },
  tombstoneEntry,
  objectCodec.tombstoneOf,
  'AQkAAAAAAAAAQBEAAAAAAAAMQCEAAAAAAAAUQCkAAAAAAAAiQA==',
);

describe('an entry without fields', () => {
  it('holds only the version', () => {
    expect(codec.bareEntry(key)).toEqual({ key, value: Uint8Array.of(1), blocks: [] });
  });
});

describe('a packed listing', () => {
  const row = (name: string, { value }: TableEntry) => ({ name, record: Buffer.from(value).toString('latin1') });

  it('keeps objects, snapshot copies and common prefixes apart', () => {
    const list = packList([
      row('a', objectCodec.objectEntry(key, object)),
      { subdir: 'b/' },
      row('c', objectCodec.objectEntry(key, snapshotCopy)),
    ]);
    const fields = { bytes: size, contentType: 'a/b', ...times };
    expect(objectsIn(list)).toEqual([
      { name: 'a', etag, ...fields },
      { subdir: 'b/' },
      { name: 'c', etag: 'snapshot-9', ...fields },
    ]);
  });

  it('shows the counters and the modification time of each container', () => {
    const list = packList([
      row('a', codec.containerEntry(key, container)),
      row('b', codec.containerEntry(key, { ...container, objects: 7 })),
    ]);
    expect(containersIn(list)).toEqual([
      { name: 'a', objects: 2, bytes: size, modifiedAtMs: 5, createdAtMs: 4 },
      { name: 'b', objects: 7, bytes: size, modifiedAtMs: 5, createdAtMs: 4 },
    ]);
  });
});

it('a record with a lone surrogate stays readable', () => {
  const entry = codec.accountEntry(key, { ...account, headers: { 'x-\udc00': 'a\ud800' } });
  expect(codec.accountOf(entry)?.headers).toEqual({ 'x-\ufffd': 'a\ufffd' });
});
