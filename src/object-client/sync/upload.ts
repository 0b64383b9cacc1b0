/** `sync` from a local file or folder to objects. */
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import type { Container, RemoteObject } from '../container.ts';
import { ignoreUnlessFatal, warningFor } from '../failures.ts';
import type { ObjectLocation } from '../location.ts';
import { endEmptiedShares } from '../objects/deleted-shares.ts';
import { deletionHeaders, newDeletionId } from '../objects/deletions.ts';
import { describeLeftovers, findGains } from '../readers.ts';
import { withoutSegments } from '../segments.ts';
import { unlessMissing } from './local-file.ts';
import { foldersAbove, type LocalEntry, listTree } from './local-tree.ts';
import { exchangedNames, findOrigins, transferInOrder } from './renames.ts';
import { localError, type SyncRun } from './run.ts';
import { FileUpload, findReplaced } from './upload-file.ts';
import { originOf, preserveOrigin, type RemoteOrigin, rejoinHistory, reuseOrigin } from './upload-rename.ts';
import { findWithheld, type Withheld } from './withheld.ts';

const SKIPPED: readonly (LocalEntry['kind'] | undefined)[] = ['special', 'excluded', 'unreadable'];

export async function upload(run: SyncRun, source: string, container: Container, to: ObjectLocation): Promise<void> {
  const stats = await unlessMissing(stat(source)).catch((error) => Promise.reject(localError(source, error)));
  if (stats === null) throw new ArchipelagoError('not-found', `${source} does not exist`);
  if (!stats.isFile() && !stats.isDirectory())
    throw new ArchipelagoError('invalid-argument', `${source} is neither a regular file nor a folder`);
  if (stats.isFile() && run.isExcluded(basename(source))) return;
  const isNew = await container.isCreatable();
  if (isNew && !run.options.isDryRun) await container.create();
  const prefix = to.name === '' ? '' : `${to.name}/`;
  if (stats.isDirectory()) {
    let hasFailed = false;
    const listing = isNew ? Promise.resolve({ objects: [] }) : container.list(prefix);
    // The command must not wait for the rest of a large tree before it reports the failure.
    listing.catch(() => {
      hasFailed = true;
    });
    const [{ objects }, entries] = await Promise.all([listing, listTree(run, source, () => !hasFailed)]);
    return new FolderUpload(run, container, prefix, entries, objects).perform();
  }
  const name = to.isFolder ? prefix + basename(source) : to.name;
  const existing = await findReplaced(container, name);
  if (existing === null ? !isNew && (await container.probe(`${name}/`)) === 'folder' : existing.isFolderMarker)
    throw new ArchipelagoError('conflict', `${container.describe(name)} is a folder`, {
      hint: 'end the destination with a slash to put the file into a folder',
    });
  const file = { path: await realpath(source), name, bytes: stats.size, existing, verifies: true };
  const changed = await run.compare([file], (each, advance) => new FileUpload(run, container, each, advance));
  await warnOfLeftovers(run, container, to, changed);
  await run.forEach(changed, (each) => each.send().then(() => each.finish()));
}

/** The share of a deleted folder would open the new files without anyone's intent. */
async function warnOfLeftovers(run: SyncRun, container: Container, to: { name: string }, files: readonly FileUpload[]) {
  const arrivals = files.flatMap(({ name, existing }) => (existing === null ? [[null, name] as const] : []));
  const warning = await findGains(
    container,
    { action: 'upload', folder: to.name.replace(/[^/]*$/, '') },
    arrivals,
  ).then((gains) => describeLeftovers(container, gains), warningFor('who gets access'));
  if (warning !== null) run.options.onWarning(warning);
}

class FolderUpload {
  private readonly run: SyncRun;
  private readonly container: Container;
  private readonly prefix: string;
  /** Both maps are keyed by object names. */
  private readonly entries: ReadonlyMap<string, LocalEntry>;
  private readonly objects: Map<string, RemoteObject>;
  /** The objects that would be deleted, and that no large object needs. */
  private movable = new Set<RemoteObject>();
  /** The names that a full quota lets this run move even without `--delete`. */
  private exchanged = new Set<string>();
  /** A moved manifest would still need its segments, whereas a copy has the content. */
  private unmovable = new Set<RemoteObject>();
  /** The objects that were moved for lack of quota, although the source has another file with their name. */
  private readonly displaced: RemoteObject[] = [];

  constructor(run: SyncRun, container: Container, prefix: string, entries: LocalEntry[], objects: RemoteObject[]) {
    this.run = run;
    this.container = container;
    this.prefix = prefix;
    this.entries = new Map(entries.map((entry) => [prefix + entry.name, entry]));
    this.objects = new Map(objects.map((object) => [object.name, object]));
  }

  async perform(): Promise<void> {
    const { run, container, objects } = this;
    const { verifies } = run.options;
    for (const entry of this.entries.values()) reportUnsupported(run, entry);
    const files = [...this.entries]
      .filter(([, { kind }]) => kind === 'file')
      .map(([name, entry]) => ({ ...entry, name, existing: objects.get(name) ?? null, verifies }));
    const differing = await run.compare(files, (file, advance) => new FileUpload(run, container, file, advance));
    const { changed, extraneous, replaced, origins, withheld } = await this.plan(differing);
    await warnOfLeftovers(run, container, { name: this.prefix.slice(0, -1) }, changed);
    const keepsFiles = withheld !== null || origins.size > 0 || files.some(({ existing }) => existing !== null);
    const reused = Array.from(origins.values(), ({ object }) => object);
    const deletions = run.mayDelete ? await this.planDeletions(extraneous, replaced, reused, keepsFiles) : [];
    const exchanged = exchangedNames(origins);
    if (exchanged.size > 0 && (await container.isOwned())) this.exchanged = exchanged;
    this.unmovable = new Set(await this.findEndangered(reused, replaced));
    await transferInOrder(run, changed, origins, {
      isShrinking: ({ bytes, existing }) => bytes < (existing?.bytes ?? 0),
      transfer: (file, origin, isLastUse) => this.transfer(file, origin, isLastUse),
      preserve: (origin) => preserveOrigin(run, container, origin, this.methodsFor(origin, true)),
    });
    // A recipient or a policy may forbid this, and the history then follows the move.
    for (const object of this.displaced) await rejoinHistory(container, object).catch(ignoreUnlessFatal);
    const { mayDelete } = run;
    if (mayDelete) await this.delete(deletions);
    await this.markFolders(withheld);
    if (mayDelete) await this.endEmptiedShares(deletions);
    if (withheld !== null) run.fail(withheld.error);
    if (!mayDelete) run.checkTransfers();
  }

  private async plan(changed: readonly FileUpload[]) {
    const { run, container, objects } = this;
    const extraneous = [...objects.values()].filter((object) => !this.isKept(object));
    const rewritten = changed.filter(({ isRepair }) => !isRepair);
    const replaced = rewritten.flatMap(({ name }) => objects.get(name) ?? []);
    const candidates = [...extraneous, ...replaced].map((object) => originOf(container, object));
    const origins = await findOrigins(run, rewritten, candidates);
    const withheld = await findWithheld(run, container, {
      renames: Array.from(origins, ([file, origin]) => [origin.name, file.name] as const),
      uploads: rewritten.map(({ name }) => name),
      extraneous: extraneous.flatMap(({ name, isFolderMarker }) => (isFolderMarker ? [] : name)),
      remote: objects.keys(),
      local: this.entries.keys(),
    });
    const isDue = ({ name }: { readonly name: string }) => !withheld?.has(name);
    return {
      changed: changed.filter(isDue),
      extraneous: extraneous.filter(isDue),
      replaced: replaced.filter(isDue),
      origins: new Map([...origins].filter(([file, origin]) => isDue(file) && isDue(origin))),
      withheld,
    };
  }

  private isKept({ name, isFolderMarker }: RemoteObject): boolean {
    const kindOf = (each: string) => this.entries.get(each)?.kind;
    if (kindOf(name) === 'file') return true;
    if (isFolderMarker && (name === this.prefix || kindOf(name.replace(/\/$/, '')) === 'folder')) return true;
    if (this.run.isExcluded(name.slice(this.prefix.length) + (isFolderMarker ? '/' : ''))) return true;
    // A skipped entry may stand for a file or for a whole folder.
    return [...foldersAbove(name), name].some((each) => SKIPPED.includes(kindOf(each)));
  }

  /** A listing has no Merkle hash for a static large object, and the size of the manifest for a dynamic one. */
  private mayBeManifest({ name, bytes, merkleHash }: RemoteObject): boolean {
    return merkleHash === null || bytes === 0 || bytes !== this.entries.get(name)?.bytes;
  }

  /** Returns the objects to delete after the transfers. */
  private async planDeletions(
    extraneous: readonly RemoteObject[],
    replaced: readonly RemoteObject[],
    reused: readonly RemoteObject[],
    keepsFiles: boolean,
  ): Promise<RemoteObject[]> {
    const { run, container } = this;
    const leaving = new Set([...extraneous, ...replaced]);
    const staying = [...this.objects.values()].filter((each) => !leaving.has(each) && this.mayBeManifest(each));
    const manifests = [...staying, ...reused.filter(({ merkleHash }) => merkleHash === null)];
    const deletions = await withoutSegments(container, extraneous, manifests).catch((error) => {
      run.fail(error);
      return [];
    });
    await run.approveDeletions(container.describe(this.prefix), deletions.length, keepsFiles);
    // A large object needs its segments until its replacement has succeeded.
    if (reused.length > 0)
      this.movable = new Set(await withoutSegments(container, deletions, replaced).catch(ignoreUnlessFatal));
    return deletions;
  }

  /** Returns the origins that may be large objects, if the run may replace a segment of one of them. */
  private async findEndangered(reused: readonly RemoteObject[], replaced: readonly RemoteObject[]) {
    const manifests = reused.filter(({ merkleHash }) => merkleHash === null);
    if (manifests.length === 0 || replaced.length === 0) return [];
    const all = [...this.objects.values()];
    const free = new Set(await withoutSegments(this.container, all, manifests).catch(ignoreUnlessFatal));
    return replaced.every((object) => free.has(object)) ? [] : manifests;
  }

  private async transfer(file: FileUpload, origin: RemoteOrigin | null, isLastUse: boolean): Promise<void> {
    const { run, container } = this;
    const method = origin && (await reuseOrigin(run, container, file, origin, this.methodsFor(origin, isLastUse)));
    if (method === null) await file.send();
    file.finish();
    await this.unmark(`${file.name}/`);
    if (origin?.isTemporary && method !== 'move') await container.delete(origin.name);
    else if (origin !== null && method === 'move' && this.movable.has(origin.object)) this.recordDeletion(origin.name);
    else if (origin !== null && method === 'move' && this.isDisplaced(origin)) this.displaced.push(origin.object);
  }

  private isDisplaced({ name, isTemporary }: RemoteOrigin): boolean {
    return !isTemporary && !this.exchanged.has(name) && !this.run.options.isDryRun;
  }

  /** A file replaces an empty folder even without `--delete`, because a download could not create both. */
  private async unmark(marker: string): Promise<void> {
    const { deletes, isDryRun } = this.run.options;
    if (!deletes && !isDryRun && this.objects.get(marker)?.isFolderMarker) await this.container.delete(marker);
  }

  /** A move needs no quota. A name that the source still has is moved only for that, because it vanishes briefly. */
  private methodsFor({ name, object, versionId, isTemporary }: RemoteOrigin, isLastUse: boolean) {
    if (isTemporary) return ['move', 'copy'] as const;
    if (!isLastUse || versionId !== undefined || this.unmovable.has(object)) return ['copy'] as const;
    const { mayDelete } = this.run;
    if (mayDelete && this.movable.has(object)) return ['move', 'copy'] as const;
    const mayVanish = this.exchanged.has(name) || (mayDelete && this.entries.get(name)?.kind === 'file');
    return mayVanish ? (['copy', 'move'] as const) : (['copy'] as const);
  }

  private delete(deletions: readonly RemoteObject[]): Promise<void> {
    const { run, container } = this;
    const remaining = deletions
      .filter(({ name }) => this.objects.has(name))
      .map(({ name }) => ({ name, path: container.describe(name) }));
    const headers = deletionHeaders(newDeletionId());
    return run.forEach(remaining, async ({ name }) => {
      if (!run.options.isDryRun) await container.delete(name, undefined, headers);
      this.recordDeletion(name);
    });
  }

  private async endEmptiedShares(deletions: readonly RemoteObject[]): Promise<void> {
    const deleted = deletions.flatMap(({ name }) => (this.objects.has(name) ? [] : name));
    if (deleted.length === 0 || this.run.options.isDryRun) return;
    const remaining = [...this.objects.keys(), ...this.entries.keys()];
    await endEmptiedShares(this.container, this.prefix, { deleted, remaining });
  }

  private recordDeletion(name: string): void {
    this.objects.delete(name);
    this.run.record('delete', this.container.describe(name));
  }

  /** Marks the folders that no other object's name would imply. */
  private async markFolders(withheld: Withheld | null): Promise<void> {
    const { run, container, prefix, objects } = this;
    const entries = [...this.entries.values()];
    const implying = entries.filter(({ kind }) => kind === 'file' || kind === 'folder' || kind === 'excluded');
    const parents = new Set(implying.map(({ name }) => dirname(name)));
    const unmarked = entries
      .filter(({ kind, name }) => kind === 'folder' && !parents.has(name) && !withheld?.has(prefix + name))
      .filter(({ name }) => !objects.has(prefix + name) && !objects.has(`${prefix}${name}/`));
    await run.forEach(unmarked, async ({ name }) => {
      if (!run.options.isDryRun) await container.putFolderMarker(prefix + name);
      run.record('mkdir', container.describe(prefix + name));
    });
    if (run.options.isDryRun) return;
    // Version 0.5.0 wrote markers without the slash. Pithos clients need those of folders with content.
    const outdated = entries
      .filter(({ kind, name }) => kind === 'folder' && (run.options.deletes || !parents.has(name)))
      .filter(({ name }) => objects.get(prefix + name)?.isFolderMarker && !objects.has(`${prefix}${name}/`));
    await run.forEach(outdated, async (folder) => {
      const { name, etag } = objects.get(prefix + folder.name)!;
      const conditions = { 'if-match': `"${etag}"`, 'if-none-match': '*' };
      // The old marker still serves a user who may not replace it.
      await container.copy({ container, name, isMove: true }, `${name}/`, conditions).catch(ignoreUnlessFatal);
    });
  }
}

function reportUnsupported(run: SyncRun, { kind, path, error }: LocalEntry): void {
  if (error !== undefined) run.fail(error);
  else if (kind === 'misnamed')
    run.fail(new ArchipelagoError('io-error', `${path}: an object name must be UTF-8`, { hint: 'rename the file' }));
  else if (kind === 'special' || kind === 'unreadable') {
    run.result.skipped++;
    run.options.onWarning(
      `skipped ${path}, which is ${kind === 'special' ? 'a symbolic link or a special file' : kind}`,
    );
  }
}
