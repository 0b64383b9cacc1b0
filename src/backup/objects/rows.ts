/** The stored form of rows. They are untrusted input: a row that passes here is safe to put into the object index. */
import { z } from 'zod';
import { accountName, blockSize, className } from '../../api/fields.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { BackupRow, ObjectKey } from '../../objects/index.ts';

export const CHUNK_BYTES = 1 << 20;
const MAX_PIECE_BYTES = 4 * CHUNK_BYTES;
/** Leaves numbers for later uploads. */
const MAX_VERSION = 9.005e15;
const MAX_TIME_MS = 8.64e15;
const MAX_TEXT = 64 << 10;

/** A small piece, in a chunk of which `packBytes` were used when it was written. */
export interface PackedLocation {
  readonly pack: string;
  readonly offset: number;
  readonly packBytes: number;
}

/** Any other piece has one chunk for each `CHUNK_BYTES`, or null for zeros. */
export type Location = PackedLocation | readonly (string | null)[];
export type StoredRow = BackupRow<{ readonly at?: Location }>;
export type Rows = AsyncIterable<StoredRow>;
export type RowOf<Kind extends StoredRow['kind']> = Extract<StoredRow, { kind: Kind }>;

export const isPacked = (location: Location): location is PackedLocation => 'pack' in location;
export const hashesOf = (location: Location): string[] =>
  isPacked(location) ? [location.pack] : location.filter((hash) => hash !== null);

/** Has one character for each byte, and so sorts like the object index. */
export function sortKeyOf({ account, container, name }: ObjectKey): string {
  return Buffer.from(`${account}\0${container}\0${name}`).toString('latin1');
}

export function parseSortKey(key: string): ObjectKey {
  const [account = '', container = '', name = ''] = Buffer.from(key, 'latin1').toString().split('\0');
  return { account, container, name };
}

/** The compiler requires a schema for each field of `Value`. */
const shapeOf = <Value>(shape: Record<keyof NonNullable<Value>, z.ZodType>) => z.strictObject(shape);

const text = z.string().max(MAX_TEXT);
const count = z.int().min(0);
const time = z.number().min(0).max(MAX_TIME_MS);
const flag = z.literal(true).optional();
const empty = z.literal('');
const hash = z.string().regex(/^[0-9a-f]{64}$/);
const mode = z.enum(['GOVERNANCE', 'COMPLIANCE']);
const headerValue = text.regex(/^[^\r\n\0]*$/);
/** `z.record` would skip a member named `__proto__`. */
const headers = z.preprocess(
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value) && Object.entries(value).flat(),
  z.array(headerValue),
);
const checksum = z.strictObject({ algorithm: headerValue, value: headerValue }).optional();
const keyPart = (maxBytes: number) =>
  z.string().refine((name) => Buffer.byteLength(name) <= maxBytes && name.isWellFormed() && !name.includes('\0'));
const account = accountName(z);
const container = keyPart(256).min(1);
const name = keyPart(1024).min(1);
const configuration = text.nullable().optional();

type Settings = RowOf<'version'>['settings'];

const SCHEMAS: Record<StoredRow['kind'], z.ZodType> = {
  account: shapeOf<RowOf<'account'>>({
    kind: text,
    account,
    container: empty,
    name: empty,
    settings: shapeOf<RowOf<'account'>['settings']>({
      headers,
      createdAtMs: time,
      quota: z.strictObject({ bytes: count.optional(), objects: count.optional() }).optional(),
      lastVersion: count.max(MAX_VERSION).optional(),
    }),
  }),
  bucket: shapeOf<RowOf<'bucket'>>({
    kind: text,
    account,
    container,
    name: empty,
    settings: shapeOf<RowOf<'bucket'>['settings']>({
      headers,
      createdAtMs: time,
      modifiedAtMs: time,
      versioning: z.enum(['enabled', 'suspended']).optional(),
      lock: shapeOf<RowOf<'bucket'>['settings']['lock']>({
        defaultRetention: z
          .strictObject({ mode, unit: z.enum(['days', 'years']), count: count.max(36_500) })
          .optional(),
      }).optional(),
      hasClaim: flag,
      class: className(z).optional(),
    }),
    configurations: shapeOf<RowOf<'bucket'>['configurations']>({
      policy: configuration,
      cors: configuration,
      lifecycle: configuration,
      lifecycleTrash: configuration,
      tags: configuration,
    }),
    shares: count.max(10_000),
  }),
  share: shapeOf<RowOf<'share'>>({
    kind: text,
    account,
    container,
    name: empty,
    path: shapeOf<RowOf<'share'>['path']>({
      name,
      grants: z
        .array(z.strictObject({ access: z.enum(['read', 'write']), text: keyPart(256), audience: keyPart(256) }))
        .max(64),
      link: keyPart(256),
      isFolder: z.boolean(),
      hasLostMarker: flag,
    }),
  }),
  version: shapeOf<RowOf<'version'>>({
    kind: text,
    account,
    container,
    name,
    isLatest: z.boolean(),
    disk: z.strictObject({ blockSize: blockSize(z), root: text.nullable() }).optional(),
    settings: shapeOf<Settings>({
      size: count.max(2 ** 52),
      etag: headerValue,
      contentType: headerValue,
      headers,
      modifiedAtMs: time,
      deleteAt: z.int().min(1).lt(1e12).nullable(),
      firstUpload: keyPart(256),
      version: z.int().min(1).max(MAX_VERSION).optional(),
      isVersioned: flag,
      isMarker: flag,
      isMoved: flag,
      sharedPath: name.optional(),
      readers: headerValue.optional(),
      writtenAtMs: time.optional(),
      class: className(z).optional(),
      partCount: z.int().min(1).max(10_000).optional(),
      writer: headerValue.optional(),
      slo: z.strictObject({ size: z.number().min(0), etag: headerValue }).optional(),
      checksum,
      attributes: shapeOf<Settings['attributes']>({
        tags: z.array(z.strictObject({ key: text, value: text })).optional(),
        isPublic: flag,
        retention: z.strictObject({ mode, untilMs: time }).optional(),
        hasLegalHold: flag,
      }).optional(),
    }),
  }),
  piece: shapeOf<RowOf<'piece'>>({
    kind: text,
    account,
    container,
    name,
    offset: count,
    length: z.int().min(1),
    id: z.string().max(64).nullable(),
    isHashed: flag,
    part: z.strictObject({ number: count.max(10_000), start: count, size: count, checksum }).optional(),
    at: z
      .union([
        z.strictObject({ pack: hash, offset: count, packBytes: count.max(CHUNK_BYTES) }),
        z.array(hash.nullable()),
      ])
      .optional(),
  }),
  gap: shapeOf<RowOf<'gap'>>({ kind: text, account: text, container: text, name: text, problem: text, isRange: flag }),
};

export function isValidRow(value: unknown): value is StoredRow {
  const row = value as StoredRow | null;
  if (typeof row?.kind !== 'string' || !Object.hasOwn(SCHEMAS, row.kind)) return false;
  return SCHEMAS[row.kind].safeParse(row).success && isConsistent(row);
}

function isConsistent(row: StoredRow): boolean {
  if (row.kind === 'bucket') return row.settings.lock === undefined || row.settings.versioning === 'enabled';
  if (row.kind === 'version') {
    const { size, version, isVersioned, isMarker } = row.settings;
    if (row.disk !== undefined && size === 0) return false;
    return (version !== undefined || !(isVersioned || isMarker)) && !(isMarker && size > 0);
  }
  if (row.kind !== 'piece') return true;
  const { id, at, length } = row;
  if (id === null || at === undefined) return id === null && at === undefined;
  if (isPacked(at)) return at.offset + length <= at.packBytes;
  return length <= MAX_PIECE_BYTES && at.length === Math.ceil(length / CHUNK_BYTES);
}

/** The new names of a restore must be those that a client could create. */
export function checkNewNames(bucket: string | undefined, object: string | undefined): void {
  const check = (what: string, schema: z.ZodType, value: string | undefined, hint: string) => {
    if (!schema.optional().safeParse(value).success)
      throw new ArchipelagoError('invalid-argument', `${JSON.stringify(value)} is not a valid ${what} name`, { hint });
  };
  check(
    'bucket',
    container.regex(/^(?!snapshots$)[^/]+$/),
    bucket,
    "use 1 to 256 bytes without '/', other than 'snapshots'",
  );
  check('object', name, object, 'use 1 to 1,024 bytes of UTF-8');
}
