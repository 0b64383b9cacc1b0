/** The stored form of accounts, containers, disk layouts, receipts and the index clock. */
import type { TableEntry } from '../mapper/index.ts';
import type { DiskLayout, DiskQuery, ListedContainer } from './calls.ts';
import type { LockConfiguration } from './core/locks.ts';
import type { AccessKind, AccountRecord, ContainerRecord, Tenure } from './core/records.ts';
import { recordCodec } from './record-codec.ts';

/** An entry stores its blocks outside its value. */
const NO_BLOCKS: TableEntry['blocks'] = [];

type StoredDisk = DiskLayout & Pick<DiskQuery, 'segmentsTag'>;

const headers = (id: number) => ({ id, keyType: 'string', type: 'string' });

/** 0 is a limit, and must be stored. */
const limit = (id: number) => ({ id, type: 'double', options: { features: { field_presence: 'EXPLICIT' } } });
const QUOTA_FIELDS = { bytes: limit(1), objects: limit(2) };
const VERSION_COUNTS = {
  versions: { id: 6, type: 'double' },
  versionBytes: { id: 7, type: 'double' },
  unchargedVersions: { id: 74, type: 'double' },
};
const REVOCATIONS = {
  fields: {
    link: { id: 1, type: 'double' },
    share: { id: 2, type: 'double' },
    group: { id: 3, type: 'double' },
    urlKey: { id: 4, type: 'double' },
    acl: { id: 5, type: 'double' },
    objectAcl: { id: 6, type: 'double' },
    policy: { id: 7, type: 'double' },
    folderLink: { id: 8, type: 'double' },
  } satisfies Record<AccessKind, unknown>,
};
const LOCK_MESSAGES = {
  Lock: { fields: { defaultRetention: { id: 1, type: 'DefaultRetention' } } },
  DefaultRetention: {
    fields: { mode: { id: 1, type: 'string' }, unit: { id: 2, type: 'string' }, count: { id: 3, type: 'uint32' } },
  },
};

const accounts = recordCodec<AccountRecord>(
  'account',
  {
    containers: { id: 1, type: 'double' },
    objects: { id: 2, type: 'double' },
    bytes: { id: 3, type: 'double' },
    createdAtMs: { id: 4, type: 'double' },
    headers: headers(5),
    ...VERSION_COUNTS,
    quota: { id: 8, type: 'Quota' },
    lastVersion: { id: 9, type: 'double' },
    postedBytes: { id: 20, type: 'double' },
    tenancy: { id: 21, type: 'double' },
    openUploads: { id: 22, type: 'double' },
    postedHashes: { id: 23, type: 'double' },
    hiddenSnapshots: { id: 24, type: 'double' },
    accessResetAtMs: { id: 29, type: 'double' },
    revokedAtMs: { id: 31, type: 'Revocations' },
    partBytes: { id: 35, type: 'double' },
  },
  { messages: { Quota: { fields: QUOTA_FIELDS }, Revocations: REVOCATIONS } },
);
const containers = recordCodec<ContainerRecord>(
  'container',
  {
    objects: { id: 1, type: 'double' },
    bytes: { id: 2, type: 'double' },
    createdAtMs: { id: 3, type: 'double' },
    modifiedAtMs: { id: 4, type: 'double' },
    headers: headers(5),
    ...VERSION_COUNTS,
    versioning: { id: 8, type: 'string' },
    postedBytes: { id: 20, type: 'double' },
    hasShares: { id: 30, type: 'bool' },
    revokedAtMs: { id: 31, type: 'Revocations' },
    lock: { id: 50, type: 'Lock' },
    partBytes: { id: 35, type: 'double' },
    uploads: { id: 36, type: 'double' },
    hasClaim: { id: 40, type: 'bool' },
    configurations: headers(41),
    deletionPauses: { id: 60, type: 'double' },
    class: { id: 80, type: 'string' },
  },
  { messages: { ...LOCK_MESSAGES, Revocations: REVOCATIONS } },
);
const disks = recordCodec<Omit<StoredDisk, 'blocks'>>('disk', {
  size: { id: 1, type: 'double' },
  blockBytes: { id: 2, type: 'uint32' },
  segmentsTag: { id: 3, type: 'string' },
});
const TENURE_FIELDS = {
  epoch: { id: 1, type: 'double' },
  beganMs: { id: 2, type: 'double' },
  endMs: { id: 3, type: 'double' },
};
const tenureLists = recordCodec<{ readonly tenures: readonly Tenure[] }>(
  'index clock',
  { tenures: { id: 1, type: 'Tenure', rule: 'repeated' } },
  { messages: { Tenure: { fields: TENURE_FIELDS } } },
);
const references = recordCodec<{ readonly account: string }>('snapshot reference', {
  account: { id: 1, type: 'string' },
});
const receipts = recordCodec<{ readonly json: string }>('operation receipt', { json: { id: 1, type: 'string' } });

export function accountOf(entry: TableEntry | null): AccountRecord | null {
  if (entry === null) return null;
  const stored = accounts.decode(entry.value);
  const { containers, objects, bytes, createdAtMs, headers, postedBytes, tenancy } = stored;
  // Spreading copies only the limits that were stored.
  const quota = { ...stored.quota };
  return {
    containers,
    objects,
    bytes,
    createdAtMs,
    headers,
    ...versionCountsOf(stored),
    ...((quota.bytes ?? quota.objects) !== undefined && { quota }),
    ...(stored.lastVersion && { lastVersion: stored.lastVersion }),
    ...(postedBytes && { postedBytes }),
    ...(tenancy && { tenancy }),
    ...(stored.accessResetAtMs && { accessResetAtMs: stored.accessResetAtMs }),
    ...(stored.revokedAtMs && { revokedAtMs: { ...stored.revokedAtMs } }),
    ...(stored.openUploads && { openUploads: stored.openUploads }),
    ...(stored.postedHashes && { postedHashes: stored.postedHashes }),
    ...(stored.hiddenSnapshots && { hiddenSnapshots: stored.hiddenSnapshots }),
    ...(stored.partBytes && { partBytes: stored.partBytes }),
  };
}

export function containerOf(entry: TableEntry | null): ContainerRecord | null {
  if (entry === null) return null;
  const stored = containers.decode(entry.value);
  const { objects, bytes, createdAtMs, modifiedAtMs, headers, versioning, hasShares } = stored;
  return {
    objects,
    bytes,
    createdAtMs,
    modifiedAtMs,
    headers,
    ...versionCountsOf(stored),
    ...(versioning && { versioning }),
    ...(hasShares && { hasShares }),
    ...(stored.revokedAtMs && { revokedAtMs: { ...stored.revokedAtMs } }),
    ...(stored.lock && { lock: lockOf(stored.lock) }),
    ...(stored.uploads && { uploads: stored.uploads }),
    ...(stored.partBytes && { partBytes: stored.partBytes }),
    ...(stored.postedBytes && { postedBytes: stored.postedBytes }),
    ...(stored.deletionPauses && { deletionPauses: stored.deletionPauses }),
    ...(stored.class && { class: stored.class }),
    ...(stored.hasClaim && { hasClaim: true }),
    ...(Object.keys(stored.configurations!).length > 0 && { configurations: stored.configurations! }),
  };
}

function lockOf({ defaultRetention: rule }: LockConfiguration): LockConfiguration {
  return rule ? { defaultRetention: { mode: rule.mode, unit: rule.unit, count: rule.count } } : {};
}

function versionCountsOf({ versions, versionBytes = 0, unchargedVersions }: AccountRecord | ContainerRecord) {
  return versions ? { versions, versionBytes, ...(unchargedVersions && { unchargedVersions }) } : {};
}

export function listedContainer(name: string, records: Buffer, start: number, end: number): ListedContainer {
  const { objects, bytes, versionBytes = 0, modifiedAtMs, createdAtMs } = containers.decode(records, start, end);
  return { name, objects, bytes: bytes + versionBytes, modifiedAtMs, createdAtMs };
}

export function diskOf(entry: TableEntry | null): StoredDisk | null {
  if (entry === null) return null;
  const { size, blockBytes, segmentsTag } = disks.decode(entry.value);
  return { size, blockBytes, blocks: entry.blocks, ...(segmentsTag && { segmentsTag }) };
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

export function diskEntry(key: Uint8Array, { size, blockBytes, blocks, segmentsTag }: StoredDisk): TableEntry {
  return { key, value: disks.encode({ size, blockBytes, ...(segmentsTag && { segmentsTag }) }), blocks };
}

/** `account` counts the hidden snapshot. A bare entry belongs to a snapshot that no account counts. */
export function snapshotReferenceEntry(key: Uint8Array, account: string): TableEntry {
  return { key, value: references.encode({ account }), blocks: NO_BLOCKS };
}

export function snapshotReferenceOf(entry: TableEntry | null): { readonly account: string | null } {
  return { account: (entry && references.decode(entry.value).account) || null };
}

/** Returns an entry whose key is all of its information. Its value is only a version byte. */
export const bareEntry = (key: Uint8Array): TableEntry => ({ key, value: Uint8Array.of(1), blocks: NO_BLOCKS });
