/** Lists the backups of a target from the headers of their manifests. */

import { BACKUP_ID, type BackupList } from '../../api/backups/views.ts';
import { ArchipelagoError, BoundedMap, forEachBounded, SerialQueue } from '../../base/index.ts';
import { isComplete } from '../chunks/completeness.ts';
import { PARALLEL_LOOKUPS, type TargetContext } from '../context.ts';
import { readNeededChunks } from '../layers/chunk-groups.ts';
import { expectRemoved, type Header, readHeader, viewOf } from '../manifest.ts';
import { listManifestFiles, type ManifestFile } from '../manifest-files.ts';
import { ArchivedError, hasCode, isUnreadable } from '../target/errors.ts';
import { listNames, UNCONFIRMED } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { listDamagedBackups } from '../target/verdicts.ts';
import { divergedBackups } from './succession.ts';
import { Timeline } from './timeline.ts';

const MAX_CACHED_HEADERS = 100_000;

/** A run lists its target several times. The key includes the size and the time of the file. */
const caches = new WeakMap<Target, BoundedMap<string, Header>>();

export interface HeaderList extends Pick<BackupList, 'unreadable'> {
  /** Backups and the parts of site backups, oldest first. */
  readonly headers: Header[];
  readonly timeline: Timeline;
}

export async function listBackups(context: TargetContext): Promise<BackupList> {
  const { headers, unreadable } = await listHeaders(context);
  const ofVolumes = headers.filter(({ part }) => part === undefined);
  const diverged = divergedBackups(ofVolumes);
  const damaged = await listDamagedBackups(context.target);
  const backups = ofVolumes.map((each) => ({
    ...viewOf(each),
    ...(diverged.has(each) && { diverged: true as const }),
    ...(damaged.has(each.id) && { damaged: true as const }),
  }));
  return { backups, unreadable, ...(context.target.identity.isEmpty && { noTarget: true }) };
}

export async function listHeaders({ target, signal, onProgress }: TargetContext): Promise<HeaderList> {
  await target.identity.read();
  const files = (await listManifestFiles(target)).filter(({ id }) => BACKUP_ID.test(id));
  // In this order: a backup writes its marker before its manifest.
  const unconfirmed = new Set(await listNames(target, UNCONFIRMED));
  const list: Omit<HeaderList, 'timeline'> = { headers: [], unreadable: [] };
  const report = () => {
    signal.throwIfAborted();
    onProgress?.({ doneBytes: 0, totalBytes: null });
  };
  const checks = new SerialQueue();
  await forEachBounded(files, Math.min(files.length, PARALLEL_LOOKUPS), async (file) => {
    const { id } = file;
    report();
    try {
      const header = unconfirmed.has(id)
        ? await checks.run(() => checkUnconfirmed(target, id, report))
        : await readCachedHeader(target, file);
      if (header === null) await expectRemoved(target, id);
      else list.headers.push(header);
    } catch (error) {
      // The index of an unconfirmed backup is in chunks, which a bucket may have archived.
      const isArchived = error instanceof ArchivedError && unconfirmed.has(id);
      if (!isArchived && !isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
      list.unreadable.push({ id, problem: error.message });
    }
  });
  const timeline = new Timeline(list.headers);
  return { timeline, headers: timeline.headers, unreadable: list.unreadable.sort((a, b) => a.id.localeCompare(b.id)) };
}

async function readCachedHeader(target: Target, { id, stat }: ManifestFile): Promise<Header | null> {
  const file = await stat();
  if (file === null) return null;
  const cache = caches.get(target) ?? new BoundedMap(MAX_CACHED_HEADERS);
  caches.set(target, cache);
  const key = `${id} ${file.sizeBytes} ${file.modifiedAtMs}`;
  const header = cache.get(key) ?? (await readHeader(target, id));
  return header && cache.set(key, header);
}

/** Returns null if there is no such backup. */
async function checkUnconfirmed(target: Target, id: string, report: () => void): Promise<Header | null> {
  const manifest = await readNeededChunks({ target }, id);
  if (manifest === null) return null;
  if (!(await isComplete(target, manifest.table, report)))
    throw new ArchipelagoError('corrupt', `backup ${id} in ${target.name} has not finished, and lacks chunks`);
  return manifest.header;
}
