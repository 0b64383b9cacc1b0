/**
 * The manifests of large objects. A dynamic one (DLO) is a header that names a container and a prefix. A static one
 * (SLO) is the object's own content: a JSON list of segments, in the format that Swift returns to its clients.
 */
import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import type { Headers, ObjectRecord, StaticTotals } from './records.ts';

/** Stored with the object's metadata. Version 0.3.0 never stored it. */
export const MANIFEST_HEADER = 'x-object-manifest';

/** Marks a dynamic manifest that was stored before its segments. Any other one without segments has lost them. */
export const NO_SEGMENTS_HEADER = 'x-object-manifest-began-empty';

const SEGMENTS_SUFFIX = '_segments';

/** Returns the bucket in which Swift clients store the segments of a bucket's large objects. */
export const segmentBucketOf = (bucket: string): string => bucket + SEGMENTS_SUFFIX;

/** The inverse of `segmentBucketOf`. Returns null for any other name. */
export const manifestBucketOf = (bucket: string): string | null =>
  (bucket.endsWith(SEGMENTS_SUFFIX) && bucket.slice(0, -SEGMENTS_SUFFIX.length)) || null;

/** The first three are Swift's defaults, which its clients expect. */
export const MANIFEST_LIMITS = {
  /** The segments of one static manifest that are objects. */
  segments: 1000,
  bytes: 8 << 20,
  /** The levels of static manifests in one object. */
  depth: 10,
  /** The segments of a dynamic manifest, and those that one read visits in all nested manifests. */
  totalSegments: 1_000_000,
} as const;

export interface ObjectEntry {
  /** `/CONTAINER/OBJECT`, in the account of the manifest. */
  readonly name: string;
  /** The size and the ETag of the whole segment. */
  readonly bytes: number;
  readonly hash: string;
  readonly content_type: string;
  readonly last_modified: string;
  /** `FIRST-LAST`, inclusive. Absent if the whole segment is used. */
  readonly range?: string;
  /** The segment is a static large object itself. */
  readonly sub_slo?: true;
}

/** Inline `data` is in base64. */
export type ManifestEntry = ObjectEntry | { readonly data: string };

export interface ByteRange {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

export type Manifest = Pick<ObjectRecord, 'slo' | 'headers' | 'etag'>;

export const isManifest = ({ slo, headers }: Pick<ObjectRecord, 'slo' | 'headers'>): boolean =>
  slo !== undefined || Boolean(headers[MANIFEST_HEADER]);

/** Returns a text that is the same for equal manifests, or null. The `etag` of a static one covers its own text. */
export function identifySegments({ slo, etag, headers }: Manifest): string | null {
  if (slo !== undefined) return etag;
  const dynamic = parseDynamicManifest(headers[MANIFEST_HEADER] ?? '');
  return dynamic && `${dynamic.container}/${dynamic.prefix}`;
}

/** Whether a change of metadata makes the object refer to other segments. */
export const changesSegments = (before: Headers, after: Headers): boolean =>
  after[MANIFEST_HEADER] !== undefined && after[MANIFEST_HEADER] !== before[MANIFEST_HEADER];

/** Splits `[/]CONTAINER/OBJECT`. Returns null if a part is missing. */
export function parseSegmentPath(path: string): { readonly container: string; readonly name: string } | null {
  const [, container, name] = /^\/*([^/]+)\/(.+)$/s.exec(path) ?? [];
  return container === undefined || name === undefined ? null : { container, name };
}

/** Parses the value of `MANIFEST_HEADER`: `CONTAINER/PREFIX`, percent-encoded. Returns null if it is invalid. */
export function parseDynamicManifest(value: string): { readonly container: string; readonly prefix: string } | null {
  if (!/^[^/]+\/[^/]/.test(value) || /[?&]/.test(value)) return null;
  const unescaped = value.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  const bytes = Buffer.from(unescaped, 'latin1');
  const path = isUtf8(bytes) && !bytes.includes(0) ? parseSegmentPath(bytes.toString()) : null;
  return path && { container: path.container, prefix: path.name };
}

/** Returns the bytes of its segment that an entry uses. */
export function rangeOf(entry: ManifestEntry): ByteRange {
  if ('data' in entry) return { start: 0, end: Buffer.byteLength(entry.data, 'base64') };
  if (entry.range === undefined) return { start: 0, end: entry.bytes };
  const [first, last] = entry.range.split('-');
  return { start: Number(first), end: Number(last) + 1 };
}

export const md5Of = (content: Uint8Array | string): string => hash('md5', content);

/** The ETag is the MD5 of the segments' ETags, each with its range if it has one. Clients compute it too. */
export function totalsOf(entries: readonly ManifestEntry[]): StaticTotals {
  const tags = entries.map((entry) => {
    if ('data' in entry) return md5Of(Buffer.from(entry.data, 'base64'));
    return entry.range === undefined ? entry.hash : `${entry.hash}:${entry.range};`;
  });
  const size = entries.map(rangeOf).reduce((sum, { start, end }) => sum + end - start, 0);
  return { size, etag: md5Of(tags.join('')) };
}

export const encodeManifest = (entries: readonly ManifestEntry[]): Buffer => Buffer.from(JSON.stringify(entries));

/** `etag` is the MD5 in the manifest's record. Only content that `encodeManifest` has produced can match it. */
export function decodeManifest(content: Buffer, etag: string): ManifestEntry[] {
  if (md5Of(content) !== etag) throw new ArchipelagoError('corrupt', 'a static manifest does not match its MD5');
  return JSON.parse(content.toString()) as ManifestEntry[];
}
