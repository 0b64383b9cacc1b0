/** `sync` from a local file or folder to objects. */
import { realpath, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import type { Container, RemoteObject } from '../container.ts';
import type { ObjectLocation } from '../location.ts';
import { unlessMissing } from './local-file.ts';
import { foldersAbove, type LocalEntry, listTree } from './local-tree.ts';
import { localError, type SyncRun } from './run.ts';
import { withoutSegments } from '../segments.ts';
import { findReplaced, uploadFile } from './upload-file.ts';

export async function upload(run: SyncRun, source: string, container: Container, to: ObjectLocation): Promise<void> {
  const stats = await unlessMissing(stat(source)).catch((error) => Promise.reject(localError(source, error)));
  if (stats === null) throw new ArchipelagoError('not-found', `${source} does not exist`);
  if (!stats.isFile() && !stats.isDirectory())
    throw new ArchipelagoError('invalid-argument', `${source} is neither a regular file nor a folder`);
  const isNew = await container.isCreatable();
  if (isNew && !run.options.isDryRun) await container.create();
  const prefix = to.name === '' ? '' : `${to.name}/`;
  if (stats.isDirectory())
    return uploadFolder(run, source, container, prefix, isNew ? [] : (await container.list(prefix)).objects);
  const name = to.isFolder ? prefix + basename(source) : to.name;
  const existing = await findReplaced(container, name);
  if (existing?.isFolderMarker)
    throw new ArchipelagoError('conflict', `${container.describe(name)} is a folder`, {
      hint: 'end the destination with a slash to put the file into a folder',
    });
  const file = { path: await realpath(source), name, bytes: stats.size, existing, verifies: true };
  await run.transfer([file], (each, advance) => uploadFile(run, container, each, advance));
}

async function uploadFolder(
  run: SyncRun,
  root: string,
  container: Container,
  prefix: string,
  listed: readonly RemoteObject[],
): Promise<void> {
  const objects = new Map(listed.map((object) => [object.name.slice(prefix.length), object]));
  const entries = await listTree(run, root);
  for (const entry of entries) reportUnsupported(run, entry);
  const files = entries
    .filter(({ kind }) => kind === 'file')
    .map(({ path, name, bytes }) => ({ path, name: prefix + name, bytes, existing: objects.get(name) ?? null }));
  const { verifies } = run.options;
  await run.transfer(files, (file, advance) => uploadFile(run, container, { ...file, verifies }, advance));
  run.checkFailures(run.options.deletes ? 'nothing was deleted' : '');

  const extraneous = run.options.deletes ? await findExtraneous(container, objects, entries) : [];
  await run.forEach(
    extraneous.map(({ name }) => ({ name, path: container.describe(name) })),
    async ({ name, path }) => {
      if (!run.options.isDryRun) await container.delete(name);
      objects.delete(name.slice(prefix.length));
      run.record('delete', path);
    },
  );
  const unmarked = emptyFolders(entries).filter(({ name }) => !objects.has(name) && !objects.has(`${name}/`));
  await run.forEach(unmarked, async ({ name }) => {
    if (!run.options.isDryRun) await container.putFolderMarker(prefix + name);
    run.record('mkdir', container.describe(prefix + name));
  });
}

function reportUnsupported(run: SyncRun, { kind, path }: LocalEntry): void {
  if (kind === 'misnamed')
    run.fail(new ArchipelagoError('io-error', `${path}: an object name must be UTF-8`, { hint: 'rename the file' }));
  if (kind !== 'special') return;
  run.result.skipped++;
  run.options.onWarning(`skipped ${path}, which is a symbolic link or a special file`);
}

/** Returns the folders that no other object's name would imply. */
function emptyFolders(entries: readonly LocalEntry[]): LocalEntry[] {
  const copied = entries.filter(({ kind }) => kind === 'file' || kind === 'folder');
  const parents = new Set(copied.map(({ name }) => foldersAbove(name).at(-1)));
  return copied.filter(({ kind, name }) => kind === 'folder' && !parents.has(name));
}

/** `objects` is keyed by the names relative to the folder. */
function findExtraneous(
  container: Container,
  objects: ReadonlyMap<string, RemoteObject>,
  entries: readonly LocalEntry[],
): Promise<RemoteObject[]> {
  const local = new Map(entries.map((entry) => [entry.name, entry]));
  const kindOf = (name: string) => local.get(name)?.kind;
  const hasCounterpart = (name: string, { isFolderMarker }: RemoteObject) =>
    kindOf(name) === 'file' ||
    (isFolderMarker && (name === '' || kindOf(name.replace(/\/$/, '')) === 'folder')) ||
    // A skipped symbolic link may stand for a file or for a whole folder.
    [...foldersAbove(name), name].some((each) => kindOf(each) === 'special');
  // A listing has no Merkle hash for a static large object, and the size of the manifest for a dynamic one.
  const isPlain = (name: string, { bytes, merkleHash }: RemoteObject) =>
    merkleHash !== null && bytes > 0 && kindOf(name) === 'file' && bytes === local.get(name)?.bytes;
  const [manifests, extraneous]: [RemoteObject[], RemoteObject[]] = [[], []];
  for (const [name, object] of objects) {
    if (!hasCounterpart(name, object)) extraneous.push(object);
    else if (!isPlain(name, object)) manifests.push(object);
  }
  return withoutSegments(container, extraneous, manifests);
}
