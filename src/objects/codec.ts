/**
 * The stored form of records: a version byte, followed by protobuf. Fields that are added later are optional, so this
 * version can read such records; a record that it must not read gets a new version. Counters and times are doubles,
 * which represent them exactly.
 */
import protobuf from 'protobufjs/light.js';
import { ArchipelagoError, EMPTY, type PageRef, type VolumeId } from '../base/index.ts';
import type { TableEntry } from '../mapper/index.ts';
import type { DiskLayout, ListedContainer, ListedObject } from './calls.ts';
import type { AccountRecord, ContainerRecord, KeptSnapshot, ObjectRecord, Tenure, Tombstone } from './core/records.ts';

const VERSION = 1;
/** An entry stores its blocks outside its value. */
const NO_BLOCKS: TableEntry['blocks'] = [];

const headers = (id: number) => ({ id, keyType: 'string', type: 'string' });
/** The fields of an object that a listing shows. Decoding skips the others. */
const LISTED_FIELDS = {
  size: { id: 2, type: 'double' },
  md5: { id: 4, type: 'bytes' },
  contentType: { id: 5, type: 'string' },
  modifiedAtMs: { id: 6, type: 'double' },
  snapshot: { id: 9, type: 'Snapshot' },
};
const root = protobuf.Root.fromJSON({
  nested: {
    Account: {
      fields: {
        containers: { id: 1, type: 'double' },
        objects: { id: 2, type: 'double' },
        bytes: { id: 3, type: 'double' },
        createdAtMs: { id: 4, type: 'double' },
        headers: headers(5),
      },
    },
    Container: {
      fields: {
        objects: { id: 1, type: 'double' },
        bytes: { id: 2, type: 'double' },
        createdAtMs: { id: 3, type: 'double' },
        modifiedAtMs: { id: 4, type: 'double' },
        headers: headers(5),
      },
    },
    ListedObject: { fields: LISTED_FIELDS },
    Object: {
      fields: {
        ...LISTED_FIELDS,
        upload: { id: 1, type: 'string' },
        blockBytes: { id: 3, type: 'uint32' },
        deleteAt: { id: 7, type: 'double' },
        headers: headers(8),
      },
    },
    Snapshot: {
      fields: {
        id: { id: 1, type: 'double' },
        root: { id: 2, type: 'Root' },
      },
    },
    Root: {
      fields: {
        generation: { id: 1, type: 'double' },
        sequence: { id: 2, type: 'double' },
        checksum: { id: 3, type: 'uint32' },
        blocks: { id: 4, type: 'double' },
      },
    },
    Disk: {
      fields: {
        size: { id: 1, type: 'double' },
        blockBytes: { id: 2, type: 'uint32' },
      },
    },
    Tenures: { fields: { tenures: { id: 1, type: 'Tenure', rule: 'repeated' } } },
    Tenure: {
      fields: {
        epoch: { id: 1, type: 'double' },
        beganMs: { id: 2, type: 'double' },
        endMs: { id: 3, type: 'double' },
      },
    },
    Receipt: { fields: { json: { id: 1, type: 'string' } } },
    Tombstone: {
      fields: {
        epoch: { id: 1, type: 'double' },
        atMs: { id: 2, type: 'double' },
        md5: { id: 3, type: 'bytes' },
        modifiedAtMs: { id: 4, type: 'double' },
        snapshot: { id: 5, type: 'double' },
      },
    },
  },
});

type Stored<Record> = Omit<Record, 'etag' | 'blocks' | 'deleteAt' | 'snapshot'> & { readonly md5: Uint8Array };

interface StoredSnapshot {
  readonly id: VolumeId;
  readonly root?: PageRef;
}

type StoredObject = Stored<ObjectRecord> & { readonly deleteAt?: number; readonly snapshot?: StoredSnapshot };

const accounts = codec<AccountRecord>('Account');
const containers = codec<ContainerRecord>('Container');
const objects = codec<StoredObject>('Object');
const listedObjects = codec<Pick<StoredObject, keyof typeof LISTED_FIELDS>>('ListedObject', 'object');
const disks = codec<Omit<DiskLayout, 'blocks'>>('Disk');
const tombstones = codec<Stored<Tombstone> & { readonly snapshot?: VolumeId }>('Tombstone');
const tenureLists = codec<{ readonly tenures: readonly Tenure[] }>('Tenures', 'index clock');
const receipts = codec<{ readonly json: string }>('Receipt', 'operation receipt');

// A decoded message inherits its defaults from its prototype, which spreading and JSON ignore. So each field is copied.

export function accountOf(entry: TableEntry | null): AccountRecord | null {
  if (entry === null) return null;
  const { containers, objects, bytes, createdAtMs, headers } = accounts.decode(entry.value);
  return { containers, objects, bytes, createdAtMs, headers };
}

export function containerOf(entry: TableEntry | null): ContainerRecord | null {
  if (entry === null) return null;
  const { objects, bytes, createdAtMs, modifiedAtMs, headers } = containers.decode(entry.value);
  return { objects, bytes, createdAtMs, modifiedAtMs, headers };
}

export function objectOf(entry: TableEntry | null): ObjectRecord | null {
  if (entry === null) return null;
  const {
    upload,
    size,
    blockBytes,
    md5,
    contentType,
    modifiedAtMs,
    deleteAt,
    headers,
    snapshot: stored,
  } = objects.decode(entry.value);
  const { blocks } = entry;
  const snapshot = stored ? snapshotOf(stored) : null;
  const etag = snapshot === null ? hexOf(md5) : snapshotTag(snapshot.id);
  return {
    upload,
    size,
    blockBytes,
    blocks,
    snapshot,
    etag,
    contentType,
    headers,
    modifiedAtMs,
    deleteAt: deleteAt || null,
  };
}

export function listedContainer(name: string, records: Buffer, start: number, end: number): ListedContainer {
  const { objects, bytes, modifiedAtMs } = containers.decode(records, start, end);
  return { name, objects, bytes, modifiedAtMs };
}

export function listedObject(name: string, records: Buffer, start: number, end: number): ListedObject {
  const { size, md5, contentType, modifiedAtMs, snapshot } = listedObjects.decode(records, start, end);
  return { name, bytes: size, etag: snapshot ? snapshotTag(snapshot.id) : hexOf(md5), contentType, modifiedAtMs };
}

/** Returns the ETag of a snapshot. A snapshot never changes, so its id serves as well as a checksum. */
export const snapshotTag = (id: VolumeId): string => `snapshot-${id}`;

function snapshotOf({ id, root }: StoredSnapshot): KeptSnapshot {
  if (!root) return { id, root: null };
  const { generation, sequence, checksum, blocks } = root;
  return { id, root: { generation, sequence, checksum, blocks } };
}

export function diskOf(entry: TableEntry | null): DiskLayout | null {
  if (entry === null) return null;
  const { size, blockBytes } = disks.decode(entry.value);
  return { size, blockBytes, blocks: entry.blocks };
}

export function tombstoneOf(entry: TableEntry | null): Tombstone | null {
  if (entry === null) return null;
  const { epoch, atMs, md5, modifiedAtMs, snapshot } = tombstones.decode(entry.value);
  return { epoch, atMs, snapshot: snapshot || null, etag: snapshot ? snapshotTag(snapshot) : hexOf(md5), modifiedAtMs };
}

export function tenuresOf(entry: TableEntry | null): Tenure[] {
  return entry === null
    ? []
    : tenureLists.decode(entry.value).tenures.map(({ epoch, beganMs, endMs }) => ({ epoch, beganMs, endMs }));
}

/** Returns the result that the first response carried. */
export const receiptOf = (entry: TableEntry): unknown => JSON.parse(receipts.decode(entry.value).json);

export function tenuresEntry(key: Uint8Array, tenures: readonly Tenure[]): TableEntry {
  return { key, value: tenureLists.encode({ tenures }), blocks: NO_BLOCKS };
}

export function receiptEntry(key: Uint8Array, result: unknown): TableEntry {
  return { key, value: receipts.encode({ json: JSON.stringify(result) }), blocks: NO_BLOCKS };
}

export const accountEntry = (key: Uint8Array, record: AccountRecord): TableEntry => ({
  key,
  value: accounts.encode(record),
  blocks: NO_BLOCKS,
});
export const containerEntry = (key: Uint8Array, record: ContainerRecord): TableEntry => ({
  key,
  value: containers.encode(record),
  blocks: NO_BLOCKS,
});

export function objectEntry(
  key: Uint8Array,
  { etag, blocks, deleteAt, snapshot, ...fields }: ObjectRecord,
): TableEntry {
  const md5 = snapshot === null ? Buffer.from(etag, 'hex') : EMPTY;
  const kept = snapshot !== null && {
    snapshot: { id: snapshot.id, ...(snapshot.root !== null && { root: snapshot.root }) },
  };
  return { key, value: objects.encode({ ...fields, md5, ...(deleteAt !== null && { deleteAt }), ...kept }), blocks };
}

export function diskEntry(key: Uint8Array, { size, blockBytes, blocks }: DiskLayout): TableEntry {
  return { key, value: disks.encode({ size, blockBytes }), blocks };
}

export function tombstoneEntry(
  key: Uint8Array,
  { etag, snapshot, ...fields }: Tombstone,
  blocks: TableEntry['blocks'],
): TableEntry {
  const md5 = snapshot === null ? Buffer.from(etag, 'hex') : EMPTY;
  return { key, value: tombstones.encode({ ...fields, md5, ...(snapshot !== null && { snapshot }) }), blocks };
}

/** Returns an entry whose key is all of its information. */
export const bareEntry = (key: Uint8Array): TableEntry => ({ key, value: Uint8Array.of(VERSION), blocks: NO_BLOCKS });

function codec<Record extends object>(name: string, what = name.toLowerCase()) {
  const type = root.lookupType(name);
  return {
    encode: (record: Record): Uint8Array =>
      type.encode(record as object, protobuf.Writer.create().uint32(VERSION)).finish(),
    decode(bytes: Uint8Array, start = 0, end = bytes.length): Record {
      if (bytes[start] !== VERSION)
        throw new ArchipelagoError('unsupported-version', `a stored ${what} record has version ${bytes[start]}`);
      try {
        const reader = protobuf.Reader.create(bytes);
        reader.pos = start + 1;
        reader.len = end;
        return type.decode(reader) as unknown as Record;
      } catch (cause) {
        throw new ArchipelagoError('corrupt', `a stored ${what} record cannot be decoded`, { cause });
      }
    },
  };
}

/** protobufjs does not decode an empty field as a `Uint8Array`. */
function hexOf(bytes: Uint8Array): string {
  return (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)).toString('hex');
}
