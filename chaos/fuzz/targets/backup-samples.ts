/** Valid contents of backup files, with most optional fields. */
import type { VolumeSettings } from '../../../src/api/volumes/descriptions.ts';
import type { Header } from '../../../src/backup/manifest.ts';
import type { StoredRow } from '../../../src/backup/objects/rows.ts';
import type { Catalog } from '../../../src/backup/site/catalog.ts';
import { ACCOUNT_LABEL } from '../../../src/base/index.ts';

export const ID = '0123456789abcdef';
const TIME = '2026-01-31T12:00:00.000Z';
const labels = { [ACCOUNT_LABEL]: 'acme' };
const accounts = [{ name: 'acme', accountId: ID }];
const keyHash = `sha256:${'k'.repeat(43)}`;
const restriction = { isReadOnly: true, bucket: 'bucket', expiresAtMs: 9 };

const settings: VolumeSettings = {
  ...{ createdAt: TIME, accountId: ID, protected: true, ancestorIds: ['2', '1'], image: 'acme/images/debian' },
  limits: { iops: 100, bandwidth: 0, burstSeconds: 1 },
  access: [{ client: 'host', readOnly: false, snapshots: true }],
  restoredFrom: { clusterId: 'old', id: '9', backup: ID },
};

export const HEADER: Header = {
  ...{ id: ID, run: ID, volume: 'disk', volumeId: '3', clusterId: 'c', createdAt: TIME, labels, settings },
  ...{ size: 66_048, dataBytes: 66_048, blockSize: 65_536, chunkSize: 65_536 },
  ...{ snapshotId: '4', snapshotRoot: null, snapshotAt: TIME, nextVolumeId: 9, group: { id: ID, members: 1 } },
  schedule: { id: ID, name: 'nightly', run: TIME },
};

export const RUN_SUMMARY = {
  ...{ startedAt: TIME, finishedAt: TIME, isWholeSite: true, isComplete: true, hasSecrets: true },
  ...{ volumes: 1, snapshots: 1, accounts: 1, objects: 1 },
};

export const CATALOG: Catalog = {
  ...{ clusterId: 'c', at: TIME, accounts, trashRetentionMs: 0, hasObjects: true, level: 7, nextVolumeId: 9 },
  ...{
    otherIds: ['8'],
    busyIds: ['3'],
    snapshotParts: [ID],
    unfinishedParts: [ID],
    objects: { at: TIME, parts: [ID], accounts },
  },
  schedules: [{ scheduleId: ID, name: 'nightly', cron: '@daily', keep: { last: 3 } }],
  counts: { users: 1, tokens: 1, trashed: 0 },
  secrets: {
    users: [
      {
        account: 'acme',
        name: 'u',
        role: 'owner',
        keyHash,
        changedAtMs: 1,
        s3SecretKey: null,
        keys: [{ id: ID, name: 'k', keyHash, createdAtMs: 1, ...restriction, s3SecretKey: null }],
        sso: { issuer: 'https://id.example', subject: 's', displayName: 'U', linkedAtMs: 1 },
        suspension: { isActive: false, changedAtMs: 1 },
      },
    ],
    tokens: [{ tokenId: ID, name: 't', role: 'admin', secretHash: ID.repeat(4), createdAtMs: 1, expiresAtMs: null }],
    tokenSecret: ID.repeat(4),
  },
  volumes: [
    { ...settings, id: '3', name: 'disk', kind: 'volume', labels },
    { ...settings, id: '2', name: 'base', kind: 'snapshot', labels, ancestorIds: ['1'] },
  ],
};

/** `hash` names the chunk with the data. */
export function sampleRows(hash: string): StoredRow[] {
  const bucket = { account: 'acme', container: 'bucket', name: '' };
  const object = { ...bucket, name: 'object' };
  const headers = { 'x-object-meta-color': 'blue' };
  const checksum = { algorithm: 'CRC32', value: 'AAAAAA==' } as const;
  const lock = { defaultRetention: { mode: 'GOVERNANCE', unit: 'days', count: 1 } } as const;
  const grants = [{ access: 'read', text: 'other', audience: 'other' }] as const;
  return [
    { kind: 'account', ...bucket, container: '', settings: { headers, createdAtMs: 1, quota: { bytes: 9 } } },
    {
      ...{ kind: 'bucket', ...bucket, configurations: { policy: '{}', cors: null }, shares: 1 },
      settings: { headers, createdAtMs: 1, modifiedAtMs: 2, versioning: 'enabled', lock },
    },
    { kind: 'share', ...bucket, path: { name: 'object', grants, link: `${ID}.folder.9`, isFolder: false } },
    {
      ...{ kind: 'version', ...object, isLatest: true },
      settings: {
        ...{ size: 12, etag: ID.repeat(2), contentType: 'text/plain', headers, modifiedAtMs: 3, deleteAt: 9 },
        ...{ firstUpload: ID, version: 5, isVersioned: true, writer: 'acme:u', checksum },
        ...{ sharedPath: 'object', readers: 'digest', writtenAtMs: 2 },
        attributes: { tags: [{ key: 'k', value: 'v' }], retention: { mode: 'COMPLIANCE', untilMs: 9 } },
      },
    },
    { kind: 'piece', ...object, offset: 0, length: 4, id: 'a', at: { pack: hash, offset: 0, packBytes: 4 } },
    { kind: 'piece', ...object, offset: 4, length: 4, id: 'b', at: [hash], part: { number: 1, start: 0, size: 12 } },
    { kind: 'piece', ...object, offset: 8, length: 4, id: null },
    { kind: 'gap', ...object, problem: 'unreadable' },
  ];
}
