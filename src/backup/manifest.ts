/** Manifests: a JSON header, its checksum, and one line for each chunk. A manifest is untrusted input. */
import { z } from 'zod';
import type { LostRange } from '../api/backups/restore-views.ts';
import { BACKUP_ID, type BackupView, backupId, backupView } from '../api/backups/views.ts';
import { blockSize, volumeName, volumeSize } from '../api/fields.ts';
import { ArchipelagoError, assert } from '../base/index.ts';
import { looksEncrypted } from './crypto/cipher.ts';
import { isUnreadable } from './target/errors.ts';
import { FORMAT_VERSION, listNames, MANIFESTS, parseVersioned, sha256 } from './target/format.ts';
import type { Target } from './target/target.ts';

export const MAX_CHUNKS = 2 ** 21;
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
const storedSchema = headerSchema.extend({ tableSha256: z.string() });

export type Header = z.output<typeof headerSchema>;
export type Geometry = Pick<Header, 'size' | 'chunkSize'>;
/** The hash of each chunk by its index. All other chunks are zeros. */
export type ChunkHashes = Map<number, string>;

export interface Manifest {
  readonly header: Header;
  readonly table: ChunkHashes;
  /** Only for a damaged manifest. The table lacks the lines for the gaps. */
  readonly salvaged?: { readonly gaps: readonly LostRange[]; readonly warning: string };
}

/** Only the target of a restore that accepts loss has `salvage`, which returns null if nothing is usable. */
export type ManifestSource = Target & { salvage?(id: string): Promise<Manifest | null> };

export const viewOf = (header: Header): BackupView => viewSchema.parse(header);

/** The last chunk of a volume may be short. */
export function chunkLength({ size, chunkSize }: Geometry, index: number): number {
  return Math.min(chunkSize, size - index * chunkSize);
}

export function totalLength(geometry: Geometry, indexes: Iterable<number>): number {
  let bytes = 0;
  for (const index of indexes) bytes += chunkLength(geometry, index);
  return bytes;
}

export function encodeManifest({ header, table }: Manifest): Buffer {
  const lines = Array.from(Float64Array.from(table.keys()).sort(), (index) => `${index} ${table.get(index)}\n`).join(
    '',
  );
  const json = JSON.stringify({ version: FORMAT_VERSION, ...headerSchema.parse(header), tableSha256: sha256(lines) });
  const start = `${json}\n${sha256(json)}\n`;
  assert(Buffer.byteLength(start) <= MAX_HEADER_BYTES && table.size <= MAX_CHUNKS, 'a reader accepts the manifest');
  return Buffer.from(start + lines);
}

/** Reads only the start of a manifest. Returns null if there is no such backup. */
export function readHeader(target: ManifestSource, id: string): Promise<Header | null> {
  return readIntactHeader(target, id).catch(async (error: unknown) => (await salvage(target, id, error)).header);
}

/** Returns null if there is no such backup. */
export function readManifest(target: ManifestSource, id: string, directory = MANIFESTS): Promise<Manifest | null> {
  return readIntact(target, id, directory).catch((error: unknown) => salvage(target, id, error));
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

async function readIntact(target: Target, id: string, directory: string): Promise<Manifest | null> {
  const key = `${directory}/${id}`;
  const content = BACKUP_ID.test(id) ? await target.read(key, MAX_MANIFEST_BYTES) : null;
  if (content === null) return null;
  const what = `${target.name}/${key}`;
  const { header, rest } = decodeHeader(content, id, what);
  if (sha256(rest) !== header.tableSha256) throw damaged(what, 'its chunk table fails its checksum');
  return { header, table: decodeTable(rest, header, what) };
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
  const value = parseVersioned(json, what);
  if (checksum !== sha256(json)) throw damaged(what, 'its header fails its checksum');
  const { data: header, error } = storedSchema.safeParse(value);
  if (header === undefined) throw damaged(what, `its ${String(error.issues[0]!.path[0] ?? 'header')} is invalid`);
  if (header.id !== id) throw damaged(what, `it belongs to backup ${header.id}`);
  return { header, rest: content.subarray(Buffer.byteLength(`${json}\n${checksum}\n`)) };
}

function decodeTable(content: Buffer, geometry: Geometry, what: string): ChunkHashes {
  const table: ChunkHashes = new Map();
  const text = content.toString('latin1');
  const line = /(\d{1,11}) [0-9a-f]{64}\n/y;
  for (let previous = -1; line.lastIndex < text.length; ) {
    const index = Number(line.exec(text)?.[1] ?? -1);
    if (index <= previous || chunkLength(geometry, index) <= 0 || table.size === MAX_CHUNKS)
      throw damaged(what, `entry ${table.size + 1} of its chunk table is invalid`);
    // A substring would keep the whole text in memory.
    table.set(index, content.toString('latin1', line.lastIndex - 65, line.lastIndex - 1));
    previous = index;
  }
  return table;
}

function damaged(what: string, problem: string): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the manifest ${what} is damaged: ${problem}`, {
    hint: 'replace it with an intact copy, restore with --i-accept-loss, or remove it with `archipelago backup rm`',
  });
}
