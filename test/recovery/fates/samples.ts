/** Registry states in which every field is set. They derive from the schemas, so a new field is covered by itself. */
import { z } from 'zod';
import { type Entries, encodeEntry, FORMATS, keyOf } from '../../../src/registry/entries.ts';
import { LATEST_LEVEL, OBJECT_INDEX_NAME, type StoredEntry } from '../../../src/registry/index.ts';
import { time, volumeRecord } from '../../../src/registry/records.ts';

/** All values differ between the two versions, and only the second has the optional flags. */
type Version = 1 | 2;
/** Replaces the values at these dotted paths, where the registry has rules beyond the schema. */
type Overrides = Readonly<Record<string, unknown>>;

const dateOf = (version: Version) => `2026-01-0${version}T00:00:00.000Z`;

function sampleOf(schema: unknown, version: Version, path: string, overrides: Overrides): unknown {
  const inner = (of: unknown, at = path) => sampleOf(of, version, at, overrides);
  if (path in overrides) return overrides[path];
  if (schema instanceof z.ZodObject) {
    const fields = Object.entries(schema.shape).map(([name, field]) => [name, inner(field, `${path}.${name}`)]);
    return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
  }
  if (schema instanceof z.ZodArray) return [inner(schema.element)];
  if (schema instanceof z.ZodRecord) return { key: inner(schema.valueType) };
  if (schema instanceof z.ZodUnion) return inner(schema.options[0]);
  if (schema instanceof z.ZodEnum) return schema.options[version - 1];
  if (schema instanceof z.ZodLiteral) return version === 2 ? schema.value : undefined;
  if (schema instanceof z.ZodBoolean) return version === 2;
  if (schema instanceof z.ZodNumber) return version;
  if (schema instanceof z.ZodString) return schema === time ? dateOf(version) : String(version).repeat(64);
  return inner((schema as z.ZodOptional).unwrap());
}

export const under = (prefix: string, fields: Overrides): Overrides =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [`${prefix}.${name}`, value]));

const unset = (...names: string[]): Overrides => Object.fromEntries(names.map((name) => [name, undefined]));

/** An entry has the same key in both versions. The node `lost` has everything that a node can have. */
const validValues = (version: Version): Overrides => ({
  ...under('counters', { nextVolumeId: 100 * version, nextGeneration: 100 * version, level: LATEST_LEVEL }),
  ...under('node', { name: 'lost', controlAddresses: [`/dns4/lost/tcp/${version}`] }),
  ...under('user', { account: 'demo', name: 'alice', role: 'owner' }),
  ...under('user', { keyHash: `sha256:${String(version).repeat(43)}`, s3KeyMask: String(version).repeat(40) }),
  ...under('user.keys', { id: String(version).repeat(16), s3KeyMask: String(version).repeat(40) }),
  'user.sso.issuer': `https://login${version}.example.org`,
  'user.hiddenShares': [String(version).repeat(16)],
  'user.suspension.isActive': version === 1,
  'user.keys.keyHash': `sha256:${String(version + 2).repeat(43)}`,
  ...under('account', { name: 'demo', accountId: String(version).repeat(16) }),
  ...under('damage', { generation: 1, index: 1 }),
  ...under('schedule', {
    scheduleId: 'a'.repeat(16),
    cron: `${version} 0 * * *`,
    'last.verification.cursor': 1 / version,
  }),
  ...under('schedule', {
    labels: {},
    timeZone: ['UTC', 'Europe/Athens'][version - 1],
    'target.location': `/${version}`,
  }),
  'collection.suspended': undefined,
  'forgotten.shard': 1,
  'invitation.id': 'id',
  'mute.code': 'code',
  'promotion.id': 'id',
  'removal.id': 50,
  'removedNode.name': 'removed',
  'schedule.name': `nightly${version}`,
  ...under('token', { tokenId: 'a'.repeat(16), mayPublish: true }),
  ...under('volume.record', {
    ...{ kind: 'volume', sizeBytes: version << 22, blockSizeBytes: version << 21, clean: false },
    ...{ 'owner.node': 'lost', 'hold.holders.node': 'lost', 'writers.node': 'lost' },
    ...{ zeroFromBytes: null, importer: null, ...unset('trashed', 'uploads', 'staged') },
  }),
});

export const UNOWNED: Overrides = {
  'volume.acquired': null,
  ...under('volume.record', { owner: null, revoked: false, clean: true, hold: null, writers: undefined }),
  ...under('volume.record', { openGenerations: [], reservation: null }),
};

export function sampleEntry(kind: keyof Entries, version: Version, overrides: Overrides = {}): StoredEntry {
  const value = sampleOf(FORMATS[kind].schema, version, kind, { ...validValues(version), ...overrides }) as never;
  return { key: keyOf(kind, value), value: encodeEntry(kind, value, LATEST_LEVEL) };
}

/** Returns one entry of each kind except volumes. */
export function sampleSettings(version: Version, overrides: Overrides = {}): StoredEntry[] {
  const kinds = Object.keys(FORMATS) as (keyof Entries)[];
  return kinds.filter((kind) => kind !== 'volume').map((kind) => sampleEntry(kind, version, overrides));
}

/** Some fields exclude others, and are set in the volume with this id. All others are set in volume 1. */
export const VOLUME_WITH = { trashed: 2, clean: 2, uploads: 3, importer: 4, staged: 4, zeroFromBytes: 5 };

export function sampleState(version: Version): StoredEntry[] {
  const volume = (id: number, fields: Overrides = {}, others: Overrides = {}) => {
    const identity = { id, name: `v${id}-${version}`, 'reverted.logId': 10 * version + id };
    return sampleEntry('volume', version, { ...others, ...under('volume.record', { ...identity, ...fields }) });
  };
  const trashed = sampleOf(volumeRecord.shape.trashed, 2, '', { '.name': 'old' });
  const inTrash = { name: `/trash/${dateOf(2)}/2/old`, trashed, protected: undefined };
  return [
    ...sampleSettings(version),
    volume(1),
    volume(VOLUME_WITH.trashed, version === 2 ? inTrash : {}, UNOWNED),
    volume(VOLUME_WITH.uploads, {
      kind: 'table',
      name: OBJECT_INDEX_NAME,
      uploads: [version],
      ...unset('protected', 'limits'),
    }),
    volume(VOLUME_WITH.importer, { importer: 'lost', staged: true }),
    volume(VOLUME_WITH.zeroFromBytes, { zeroFromBytes: version << 22 }),
  ];
}
