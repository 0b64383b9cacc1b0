/** Catalogs: the registry's state at the start or the end of a run, as JSON in a part. A catalog is untrusted input. */
import { z } from 'zod';
import { accountResets } from '../../api/backups/objects.ts';
import { siteAccount, siteState } from '../../api/backups/site-state.ts';
import { backupId } from '../../api/backups/views.ts';
import { volumeDescription } from '../../api/volumes/descriptions.ts';
import { ArchipelagoError, SECTOR_BYTES, wasEnabled } from '../../base/index.ts';
import { ChunkReader } from '../chunks/reader.ts';
import type { TargetContext } from '../context.ts';
import { BackupWriter } from '../create/writer.ts';
import { type Header, readManifest } from '../manifest.ts';
import { markLatestCatalog, scheduleKeyOf } from '../standby-marks.ts';
import { chunkLength } from '../table.ts';
import { hasCode, isUnreadable, noSuchBackup } from '../target/errors.ts';
import { parseVersioned, randomId } from '../target/format.ts';

const VERSION = 1;
const CHUNK_BYTES = 1024 ** 2;
/** About 500,000 volumes. */
const MAX_CATALOG_BYTES = 256 * CHUNK_BYTES;
/** A schedule of a few volumes may run often, so its small catalogs go into their headers, which saves requests. */
const MAX_INLINE_BYTES = 8192;
const partialRun = z.object({ isWholeSite: z.literal(false) });

const catalogSchema = siteState(z).extend({
  /** A catalog of 0.5.0 lacks these two fields. */
  level: z.int().optional(),
  nextVolumeId: z.int().min(1).optional(),
  volumes: z.array(volumeDescription(z)),
  /** The volumes and snapshots that existed, but that the run does not cover. */
  otherIds: z.array(z.string()),
  /** The covered volumes whose backups were too slow for this run. */
  busyIds: z.array(z.string()).optional(),
  snapshotParts: z.array(backupId(z)),
  /** The last complete backup of the objects, which may be that of an earlier run, and the tenants at its start. */
  objects: z
    .object({
      at: z.iso.datetime(),
      level: z.int().optional(),
      parts: z.array(backupId(z)),
      accounts: z.array(siteAccount(z)),
      resets: accountResets(z),
    })
    .nullable(),
  /** The parts of runs that were cut short since then, newest first. They only spare this run some reading. */
  unfinishedParts: z.array(backupId(z)),
});

export type Catalog = z.output<typeof catalogSchema>;

export function partsOf({ snapshotParts, objects, unfinishedParts }: Catalog): string[] {
  return [...snapshotParts, ...(objects?.parts ?? []), ...unfinishedParts];
}

export async function writeCatalog(
  catalog: Catalog,
  fields: Pick<Header, 'run' | 'schedule' | 'catalog'>,
  context: TargetContext,
): Promise<{ header: Header; transferredBytes: number }> {
  const secrets = context.target.isEncrypted ? catalog.secrets : null;
  const json = Buffer.from(JSON.stringify({ version: VERSION, ...catalogSchema.parse({ ...catalog, secrets }) }));
  if (json.length > MAX_CATALOG_BYTES)
    throw new ArchipelagoError('invalid-argument', `the catalog exceeds the limit of ${MAX_CATALOG_BYTES} bytes`, {
      hint: 'back up the volumes with several schedules that select them by labels',
    });
  const content = Buffer.concat([json], Math.ceil(json.length / SECTOR_BYTES) * SECTOR_BYTES);
  const isInline = json.length <= MAX_INLINE_BYTES && partialRun.safeParse(fields.catalog).success;
  const header = {
    ...fields,
    content: isInline ? json.toString() : undefined,
    id: randomId(),
    part: 'catalog',
    volume: 'archipelago-catalog',
    volumeId: '0',
    labels: {},
    clusterId: catalog.clusterId,
    createdAt: catalog.at,
    snapshotAt: catalog.at,
    nextVolumeId: catalog.nextVolumeId,
    encryptedSource: catalog.encryptedSource,
    snapshotId: '0',
    snapshotRoot: null,
    size: content.length,
    blockSize: CHUNK_BYTES,
    chunkSize: CHUNK_BYTES,
  } as const;
  const source = {
    header,
    base: null,
    unchanged: new Map(),
    changed: isInline ? [] : Array.from({ length: Math.ceil(content.length / CHUNK_BYTES) }, (_, index) => index),
    read: async (offset: number, length: number) => content.subarray(offset, offset + length),
    confirm: () => Promise.resolve(),
  };
  const written = await new BackupWriter(source, context).run();
  if (fields.schedule && wasEnabled(catalog.level ?? 0, 'standbyProgress'))
    await markLatestCatalog(context.target, scheduleKeyOf(catalog.clusterId, fields.schedule.name), header.id);
  return written;
}

/** Throws `not-found` if the catalog was removed, `corrupt` or `unsupported-version`. */
export async function readCatalog(id: string, context: TargetContext): Promise<Catalog> {
  const { target } = context;
  const what = `the catalog ${id} in ${target.name}`;
  const damaged = (problem: string) =>
    new ArchipelagoError('corrupt', `${what} is damaged: ${problem}`, {
      hint: 'remove its run with `archipelago backup rm` once a newer one has finished',
    });
  const manifest = await readManifest(target, id);
  if (manifest === null) throw noSuchBackup(target, id);
  const { header, table } = manifest;
  if (header.size > MAX_CATALOG_BYTES) throw damaged('it is too large');
  const content = Buffer.alloc(header.size);
  const reader = new ChunkReader(context, table.size);
  for (const [index, hash] of table) {
    const data = await reader.read(hash, chunkLength(header, index));
    if (typeof data === 'string') throw damaged(data);
    content.set(data, index * header.chunkSize);
  }
  const text = header.content ?? content.toString('utf8', 0, content.lastIndexOf('}') + 1);
  const { data: catalog, error } = catalogSchema.safeParse(parseVersioned(text, what, VERSION));
  if (catalog === undefined) throw damaged(`its ${String(error.issues[0]!.path[0] ?? 'content')} field is invalid`);
  if (catalog.clusterId !== header.clusterId) throw damaged('it belongs to another cluster');
  // Any writer of a plain target could otherwise plant an admin token.
  return target.isEncrypted ? catalog : { ...catalog, secrets: null };
}

/** Returns null for a damaged, newer or removed catalog, none of which must stop a run. */
export function readIfIntact(id: string, context: TargetContext): Promise<Catalog | null> {
  return readCatalog(id, context).catch((error: unknown) => {
    if (isUnreadable(error) || hasCode(error, 'not-found')) return null;
    throw error;
  });
}
