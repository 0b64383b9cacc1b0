/**
 * Manifests: a JSON header, its checksum, and then a chunk table (version 1) or the root of an index (version 2). A
 * manifest is untrusted input.
 */

import { z } from 'zod';
import type { LostRange } from '../api/backups/restore-views.ts';
import { BACKUP_ID, type BackupView, backupId, backupView } from '../api/backups/views.ts';
import { blockSize, volumeName, volumeSize } from '../api/fields.ts';
import { ArchipelagoError, assert } from '../base/index.ts';
import { looksEncrypted } from '../crypto/cipher.ts';
import type { ChunkIndex } from './chunks/chunk-index.ts';
import { DiskLayers, readTables } from './layers/disk-layers.ts';
import { decodeDirectory, encodeDirectory, FANOUT, type IndexRoot, MAX_HEIGHT, regionBytes } from './layers/format.ts';
import { IndexReader, type OnLostRegions } from './layers/index-reader.ts';
import { type ChunkHashes, decodeTable, encodeTable, MAX_CHUNKS } from './table.ts';
import { hasCode, isUnreadable } from './target/errors.ts';
import { FORMAT_VERSION, listNames, MANIFESTS, parseVersioned, sha256 } from './target/format.ts';
import type { Target } from './target/target.ts';

const INDEXED_VERSION = 2;
/** The first two lines. */
const MAX_HEADER_BYTES = 64 * 1024;
const USUAL_HEADER_BYTES = 4096;
export const MAX_MANIFEST_BYTES = MAX_HEADER_BYTES + MAX_CHUNKS * 80;

const viewSchema = backupView(z);
const headerSchema = viewSchema.extend({
  volume: volumeName(z),
  createdAt: z.iso.datetime(),
  snapshotAt: z.iso.datetime(),
  size: volumeSize(z),
  blockSize: blockSize(z),
  dataBytes: z.int().min(0),
  chunkSize: blockSize(z),
  snapshotId: z.string(),
  snapshotRoot: z.string().nullable(),
  /** With `sourceDamage`: the damaged blocks on record, unless they are unknown or too many. */
  damagedBlocks: z.array(z.int().min(0)).optional(),
  /** Identifies the healings that the data includes. */
  healings: z.string().optional(),
  /** The cluster's next free id at the start, which orders its manifests. Absent before 0.6.0. */
  nextVolumeId: z.int().min(1).optional(),
  /** A restore has given the snapshot an id that is newer than its data. */
  isRestoredSnapshot: z.literal(true).optional(),
  /** Absent in an ordinary backup. The `labels` and `settings` of a snapshot part are those of the snapshot. */
  part: z.enum(['snapshot', 'objects', 'catalog']).optional(),
  /** The site backup that wrote the manifest. */
  run: backupId(z).optional(),
  catalog: z.unknown().optional(),
  /** The text of a catalog that has no chunks. */
  content: z.string().optional(),
});
const storedSchema = headerSchema.extend({
  version: z.number(),
  tableSha256: z.string(),
  indexHeight: z.int().min(0).max(MAX_HEIGHT).optional(),
});

export type Header = z.output<typeof headerSchema>;
export type StoredHeader = z.output<typeof storedSchema>;

/** The content of the file. Its index may refer to further chunks. */
export type StoredManifest = { readonly header: Header } & (
  | { readonly table: ChunkHashes }
  | { readonly root: IndexRoot }
);

/** A disk that can be read. Its table does not list the chunks of its index and layers: see `chunk-groups.ts`. */
export interface Manifest {
  readonly header: Header;
  readonly table: ChunkHashes;
  /** They replace pages of the chunks in the table. */
  readonly layers?: DiskLayers | undefined;
  /** Only for a damaged manifest. The table lacks the lines for the gaps. */
  readonly salvaged?: { readonly gaps: readonly LostRange[]; readonly warning: string };
}

/** Only the target of a restore that accepts loss has `salvage`, which returns null if nothing is usable. */
export type ManifestSource = Target & { salvage?(id: string): Promise<Manifest | null> };

export const viewOf = (header: Header): BackupView => viewSchema.parse(header);

const bodyOf = (manifest: StoredManifest) =>
  'table' in manifest ? encodeTable(manifest.table) : encodeDirectory(manifest.root.entries);

/** Manifests of one target with the same digest have the same data. */
export function contentDigestOf(manifest: StoredManifest): string {
  const { size, chunkSize, blockSize } = manifest.header;
  const height = 'root' in manifest ? manifest.root.height : null;
  return sha256(`${size} ${blockSize} ${chunkSize} ${height}\n${bodyOf(manifest)}`).slice(0, 32);
}

export function encodeManifest(manifest: StoredManifest): Buffer {
  const lines = bodyOf(manifest);
  const fields =
    'table' in manifest ? { version: FORMAT_VERSION } : { version: INDEXED_VERSION, indexHeight: manifest.root.height };
  const json = JSON.stringify({ ...fields, ...headerSchema.parse(manifest.header), tableSha256: sha256(lines) });
  const start = `${json}\n${sha256(json)}\n`;
  const entries = 'table' in manifest ? manifest.table.size : 0;
  assert(Buffer.byteLength(start) <= MAX_HEADER_BYTES && entries <= MAX_CHUNKS, 'a reader accepts the manifest');
  return Buffer.from(start + lines);
}

/** Reads only the start of a manifest. Returns null if there is no such backup. */
export function readHeader(target: ManifestSource, id: string): Promise<Header | null> {
  return readIntactHeader(target, id).catch(async (error: unknown) => (await salvage(target, id, error)).header);
}

/** Returns null if there is no such backup. */
export function readManifest(target: ManifestSource, id: string, chunks?: ChunkIndex): Promise<Manifest | null> {
  const reader = new IndexReader({ target, ...(chunks && { chunks }) });
  return withStoredManifest(target, id, (stored) => openManifest(stored, reader)).catch((error: unknown) =>
    salvage(target, id, error),
  );
}

/** Without `onLoss`, throws `corrupt` if a directory node or a table is unreadable. */
export async function openManifest(stored: StoredManifest, reader: IndexReader, onLoss?: OnLostRegions) {
  if ('table' in stored) return stored satisfies Manifest;
  const { header, root } = stored;
  const { regions } = await reader.directory(root, header, onLoss);
  const table = await readTables(regions, header, reader, onLoss);
  return { header, table, layers: new DiskLayers(header, regions, reader) } satisfies Manifest;
}

/** Returns null if there is no such backup, also if a prune has taken its index while `use` was reading that. */
export async function withStoredManifest<Result>(
  target: Target,
  id: string,
  use: (manifest: StoredManifest) => Promise<Result>,
  directory = MANIFESTS,
): Promise<Result | null> {
  const manifest = await readStoredManifest(target, id, directory);
  try {
    return manifest && (await use(manifest));
  } catch (error) {
    if (!hasCode(error, 'corrupt')) throw error;
    if ((await target.stat(`${directory}/${id}`)) === null) return null;
    throw ArchipelagoError.fromBody({ ...error.toBody(), message: `backup ${id}: ${error.message}` });
  }
}

async function salvage(target: ManifestSource, id: string, error: unknown): Promise<Manifest> {
  const manifest = isUnreadable(error) && (await target.salvage?.(id));
  if (!manifest) throw error;
  return manifest;
}

async function readIntactHeader(target: Target, id: string): Promise<Header | null> {
  const key = `${MANIFESTS}/${id}`;
  let content = BACKUP_ID.test(id) ? await target.read(key, USUAL_HEADER_BYTES) : null;
  if (content !== null && content.indexOf('\n') === content.lastIndexOf('\n'))
    content = await target.read(key, MAX_HEADER_BYTES);
  return content && decodeHeader(content, id, `${target.name}/${key}`).header;
}

/** Reads only the file. Returns null if there is no such backup. */
export async function readStoredManifest(target: Target, id: string, directory = MANIFESTS) {
  const key = `${directory}/${id}`;
  const content = BACKUP_ID.test(id) ? await target.read(key, MAX_MANIFEST_BYTES) : null;
  if (content === null) return null;
  const what = `${target.name}/${key}`;
  const { header, rest } = decodeHeader(content, id, what);
  return decodeBody(header, rest, what);
}

export function decodeBody(header: StoredHeader, body: Buffer, what: string): StoredManifest {
  if (sha256(body) !== header.tableSha256) throw damaged(what, 'its chunk table fails its checksum');
  const { indexHeight: height, size } = header;
  if (height === undefined) {
    const table = decodeTable(body, header);
    if (typeof table === 'string') throw damaged(what, table);
    return { header, table };
  }
  const entries = decodeDirectory(body, height, 0, Math.ceil(size / regionBytes(header) / FANOUT ** height));
  if (entries === null) throw damaged(what, 'the root of its index is invalid');
  return { header, root: { height, entries } };
}

/** Throws if a manifest that could not be opened is still listed. A dangling link may become readable again. */
export async function expectRemoved(target: Target, id: string, directory = MANIFESTS): Promise<null> {
  if (!(await listNames(target, directory)).includes(id)) return null;
  throw new ArchipelagoError('corrupt', `the manifest ${target.name}/${directory}/${id} is listed, but missing`, {
    hint: 'check the target, or remove the backup with `archipelago backup rm`',
  });
}

export function decodeHeader(content: Buffer, id: string, what: string) {
  // Not `corrupt`, which would advise and allow the removal of an intact backup.
  if (looksEncrypted(content))
    throw new ArchipelagoError('unsupported-version', `the manifest ${what} is encrypted, but its target is not`, {
      hint: 'the file that identifies the target may have been replaced; repeat the command with --key-file',
    });
  const [json = '', checksum] = content.toString('utf8', 0, MAX_HEADER_BYTES).split('\n', 2);
  const value = parseVersioned(json, what, INDEXED_VERSION);
  if (checksum !== sha256(json)) throw damaged(what, 'its header fails its checksum');
  const { data: header, error } = storedSchema.safeParse(value);
  if (header === undefined) throw damaged(what, `its ${String(error.issues[0]!.path[0] ?? 'header')} is invalid`);
  if ((header.version === INDEXED_VERSION) !== (header.indexHeight !== undefined))
    throw damaged(what, 'its indexHeight is invalid');
  if (header.id !== id) throw damaged(what, `it belongs to backup ${header.id}`);
  return { header, rest: content.subarray(Buffer.byteLength(`${json}\n${checksum}\n`)) };
}

function damaged(what: string, problem: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the manifest ${what} is damaged: ${problem}`, {
    hint: 'replace it with an intact copy, restore with --i-accept-loss, or remove it with `archipelago backup rm`',
  });
}
