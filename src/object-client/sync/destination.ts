/** The local folder of a download. No object name and no symbolic link inside it leads out of it. */
import { lstatSync, renameSync } from 'node:fs';
import { lstat, mkdir, readdir } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { ArchipelagoError, isSystemError, syncDirectory } from '../../base/index.ts';
import { checkExamined, unexaminedError, unlessMissing, versionOf } from './local-file.ts';
import type { LocalEntry } from './local-tree.ts';
import { isPartialName } from './partial-file.ts';
import { temporaryName } from './renames.ts';
import { localError, type SyncRun } from './run.ts';

const MAX_PART_BYTES = 255;
const REPLACE_HINT = 'move or remove it; with --delete, a folder sync replaces ordinary files and folders';

/** Returns why a relative object name cannot be a local path, or null. */
export function nameProblem(name: string): string | null {
  for (const part of name.split('/')) {
    if (part === '') return 'it has a leading, trailing or doubled slash';
    if (part === '.' || part === '..') return `it has '${part}' as a part`;
    if (part.includes('\0')) return 'it contains NUL';
    if (Buffer.byteLength(part) > MAX_PART_BYTES) return `a part of it is longer than ${MAX_PART_BYTES} bytes`;
    if (isPartialName(part)) return 'it is reserved for partial downloads';
  }
  return null;
}

/** All names are relative to the root, and must have passed `nameProblem`. */
export class Destination {
  private readonly run: SyncRun;
  private readonly root: string;
  private readonly folders = new Map<string, Promise<void>>();
  private readonly changedFolders = new Set<string>();
  /** What the run has examined, by the names that the folders list. Nothing else may be replaced. */
  private readonly entries: Map<string, LocalEntry>;
  /** The names that a dry run would have freed or created. Nothing is at or below them. */
  private readonly vacant = new Set<string>();

  constructor(run: SyncRun, root: string, entries: readonly LocalEntry[]) {
    this.run = run;
    this.root = root;
    this.entries = new Map(entries.map((entry) => [entry.name, entry]));
  }

  fileAt(name: string): LocalEntry | null {
    const entry = this.entries.get(name);
    return entry?.kind === 'file' ? entry : null;
  }

  /**
   * Renames the extraneous entries that occupy a wanted name: a file in the place of a folder, the reverse, and another
   * spelling on a file system that ignores case. They are deleted with the others, so a failure loses no content.
   */
  async clearObstacles(wanted: Iterable<string>, extraneous: ReadonlySet<LocalEntry>): Promise<void> {
    if (extraneous.size === 0) return;
    const bySpelling = Map.groupBy(this.entries.values(), ({ name }) => spellingKey(name));
    const children = Map.groupBy(extraneous, ({ name }) => dirname(name));
    const relocate = (entry: LocalEntry, path: string) => {
      this.entries.delete(entry.name);
      if (!this.run.options.isDryRun) entry.path = path;
      for (const child of children.get(entry.name) ?? []) relocate(child, join(path, basename(child.name)));
    };
    for (const name of wanted) {
      const similar = bySpelling.get(spellingKey(name)) ?? [];
      const entry = this.entries.get(name) ?? (similar.length === 1 ? similar[0] : undefined);
      if (entry === undefined || !extraneous.has(entry) || !this.entries.has(entry.name)) continue;
      const path = join(this.root, name);
      try {
        if (entry.name !== name && !(await isAlias(path))) continue;
        relocate(entry, this.run.options.isDryRun ? path : this.moveAside(path, entry));
        if (this.run.options.isDryRun) this.vacant.add(name);
      } catch (error) {
        this.run.fail(localError(path, error));
      }
    }
  }

  /** Creates a folder and those above it. The root, `.`, is the user's choice, and so may be a symbolic link. */
  prepareFolder(name: string): Promise<void> {
    const prepared = this.folders.get(name) ?? (name === '.' ? this.createRoot() : this.createFolder(name));
    this.folders.set(name, prepared);
    return prepared;
  }

  /** Creates the folders above a file, and throws if anything but the examined file has its name. */
  async prepareFile(name: string): Promise<void> {
    await this.prepareFolder(dirname(name));
    const path = join(this.root, name);
    const stats = await this.stat(name);
    if (stats?.isFile() === false) throw obstacleError(path, 'regular file', REPLACE_HINT);
    if (stats !== null && this.fileAt(name) === null) throw unexaminedError(path);
    this.changedFolders.add(dirname(path));
  }

  /** Makes the new names durable. */
  async sync(): Promise<void> {
    if (this.run.options.isDryRun) return;
    await this.run.forEach(
      [...this.changedFolders].map((path) => ({ path })),
      ({ path }) => syncDirectory(path),
    );
  }

  private async stat(name: string) {
    if (this.vacant.has(name) || this.vacant.has(dirname(name))) return null;
    return unlessMissing(lstat(join(this.root, name)));
  }

  /** `path` is the wanted spelling, so that the kernel also drops what it has cached under that one. */
  private moveAside(path: string, entry: LocalEntry): string {
    const aside = temporaryName(entry.path);
    if (entry.kind === 'file') checkExamined(entry.path, entry.version);
    renameSync(path, aside);
    entry.version = versionOf(lstatSync(aside));
    this.run.options.onWarning(`moved ${entry.path} to ${aside}, which is deleted if the run succeeds`);
    return aside;
  }

  private async createRoot(): Promise<void> {
    if (this.run.options.isDryRun) return;
    const outermost = await mkdir(resolve(this.root), { recursive: true });
    if (outermost === undefined) return;
    for (let path = resolve(this.root); path.startsWith(outermost); path = dirname(path))
      this.changedFolders.add(dirname(path));
  }

  private async createFolder(name: string): Promise<void> {
    await this.prepareFolder(dirname(name));
    const path = join(this.root, name);
    const entry = this.entries.get(name);
    if (entry?.error !== undefined) throw entry.error;
    if ((await this.stat(name)) === null && (await this.makeFolder(name, path))) return;
    if (!(await lstat(path)).isDirectory()) throw obstacleError(path, 'folder', REPLACE_HINT);
    if (entry === undefined && (await isAlias(path))) throw unexaminedError(path);
  }

  /** Returns false if the name has just been taken. */
  private async makeFolder(name: string, path: string): Promise<boolean> {
    try {
      if (this.run.options.isDryRun) this.vacant.add(name);
      else await mkdir(path);
    } catch (error) {
      if (isSystemError(error, 'EEXIST')) return false;
      throw error;
    }
    this.changedFolders.add(dirname(path));
    this.run.record('mkdir', path);
    return true;
  }
}

/**
 * Returns whether a path exists although its folder does not list that spelling. This needs neither the file system's
 * rules nor inode numbers, which FUSE assigns to each spelling separately.
 */
export async function isAlias(path: string): Promise<boolean> {
  return (await unlessMissing(lstat(path))) !== null && !(await readdir(dirname(path))).includes(basename(path));
}

/** Is equal for the names in one folder that a file system may take for the same. FAT also ignores trailing dots. */
function spellingKey(name: string): string {
  const folded = basename(name).normalize('NFD').toUpperCase();
  return `${dirname(name)}/${folded.replace(/[. ]+$/, '')}`;
}

export function obstacleError(path: string, wanted: string, hint = 'move or remove it'): ArchipelagoError {
  return new ArchipelagoError('conflict', `${path} exists and is not a ${wanted}`, { hint });
}
