/** `sync` from objects to a local file or folder. */
import { realpath, rmdir, stat, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import type { Container, Listing, RemoteObject } from '../container.ts';
import type { ObjectLocation } from '../location.ts';
import { Destination, nameProblem, obstacleError } from './destination.ts';
import { downloadFile } from './download-file.ts';
import { unlessMissing } from './local-file.ts';
import { foldersAbove, type LocalEntry, listTree } from './local-tree.ts';
import { lockPartial } from './partial-file.ts';
import { localError, type SyncRun } from './run.ts';

/** The objects to download, and the folders that the source has, by their names relative to the destination. */
interface Plan {
  readonly files: Map<string, RemoteObject>;
  readonly folders: Set<string>;
}

export async function download(run: SyncRun, container: Container, from: ObjectLocation, target: string) {
  const found = from.name === '' ? 'missing' : await container.stat(from.name);
  const stats = await unlessMissing(stat(target)).catch((error) => Promise.reject(localError(target, error)));
  if (typeof found !== 'string' && !found.isFolderMarker && !from.isFolder) {
    const isFolder = stats?.isDirectory() ?? target.endsWith('/');
    const ownName = found.name.split('/').at(-1)!;
    if (isFolder && !isValidName(run, container, found, ownName)) return;
    const path = isFolder ? join(target, ownName) : stats === null ? target : await realpath(target);
    const files = new Map([[basename(path), found]]);
    return downloadAll(run, container, dirname(path), { files, folders: new Set() });
  }
  const prefix = from.name === '' ? '' : `${from.name}/`;
  const listing = await container.list(prefix);
  const isMarked = typeof found !== 'string' && found.isFolderMarker;
  if (listing.objects.length === 0 && !isMarked && (prefix !== '' || listing.isFiltered)) {
    const subject = container.describe(from.isFolder ? prefix : from.name);
    if (found === 'forbidden') throw new ArchipelagoError('forbidden', `${subject} is not shared with you`);
    throw new ArchipelagoError('not-found', `${subject} ${from.isFolder ? 'has no objects' : 'does not exist'}`);
  }
  if (stats?.isDirectory() === false) throw obstacleError(target, 'folder');
  const plan = planFolder(run, container, prefix, listing);
  await downloadAll(run, container, target, plan);
  if (!run.options.deletes || stats === null) return;
  // Outside the shared paths, the server responds with 403 whether or not an object exists.
  const isAbsent = async (name: string) => !listing.isFiltered || (await container.stat(prefix + name)) === 'missing';
  await deleteExtraneous(run, target, plan, isAbsent);
}

function planFolder(run: SyncRun, container: Container, prefix: string, { objects }: Listing): Plan {
  const plan: Plan = { files: new Map(), folders: new Set(['.']) };
  for (const object of objects) {
    const relative = object.name.slice(prefix.length);
    if (relative === '' && object.isFolderMarker) continue;
    const name = object.isFolderMarker ? relative.replace(/\/$/, '') : relative;
    if (!isValidName(run, container, object, name)) continue;
    for (const folder of foldersAbove(name)) plan.folders.add(folder);
    if (object.isFolderMarker) plan.folders.add(name);
    else plan.files.set(name, object);
  }
  for (const [name, object] of plan.files) {
    if (!plan.folders.has(name)) continue;
    plan.files.delete(name);
    const message = `${container.describe(object.name)} is both an object and a folder`;
    run.fail(new ArchipelagoError('conflict', message, { hint: 'sync the object by itself, to another name' }));
  }
  return plan;
}

function isValidName(run: SyncRun, container: Container, object: RemoteObject, name: string): boolean {
  const problem = nameProblem(name);
  if (problem === null) return true;
  const message = `${container.describe(object.name)} cannot be a local file: ${problem}`;
  run.fail(new ArchipelagoError('io-error', message, { hint: 'sync the object by itself, to another name' }));
  return false;
}

async function downloadAll(run: SyncRun, container: Container, root: string, plan: Plan): Promise<void> {
  const destination = new Destination(run, root);
  const files = Array.from(plan.files, ([name, object]) => ({
    name,
    path: join(root, name),
    bytes: object.bytes,
    object,
  }));
  await run.transfer(files, async (file, advance) => {
    const exists = await destination.prepareFile(file.name);
    await downloadFile(run, container, { ...file, exists }, advance);
  });
  const withFiles = new Set(files.flatMap(({ name }) => foldersAbove(name)));
  const others = [...plan.folders]
    .filter((name) => !withFiles.has(name))
    .map((name) => ({ name, path: join(root, name) }));
  await run.forEach(others, ({ name }) => destination.prepareFolder(name));
  await destination.sync();
}

/** Keeps what an upload would have skipped, such as symbolic links, and the folders that hold it. */
async function deleteExtraneous(run: SyncRun, root: string, plan: Plan, isAbsent: (name: string) => Promise<boolean>) {
  const entries = await listTree(run, root);
  run.checkFailures('nothing was deleted');
  const removed = new Set<LocalEntry>();
  const remove = async (entry: LocalEntry, operation: (path: string) => Promise<void>) => {
    if (!(await isAbsent(entry.name))) return;
    if (!run.options.isDryRun) await unlessMissing(operation(entry.path));
    removed.add(entry);
    run.record('delete', entry.path);
  };
  const files = entries.filter(({ kind, name }) => (kind === 'file' && !plan.files.has(name)) || kind === 'partial');
  await run.forEach(files, async (entry) => {
    if (entry.kind === 'file') return remove(entry, unlink);
    const lock = await lockPartial(entry.path);
    if (lock !== null) await remove(entry, unlink).finally(lock.release);
  });
  const occupied = new Set(plan.folders);
  for (const entry of entries.toReversed()) {
    if (entry.kind === 'folder' && !occupied.has(entry.name))
      await remove(entry, rmdir).catch((error) => run.fail(localError(entry.path, error)));
    if (!removed.has(entry)) occupied.add(dirname(entry.name));
  }
}
