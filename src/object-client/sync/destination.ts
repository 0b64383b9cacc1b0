/** The local folder of a download. No object name and no symbolic link inside it leads out of it. */
import { lstat, mkdir, open } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import { unlessMissing } from './local-file.ts';
import { isPartialName } from './partial-file.ts';
import type { SyncRun } from './run.ts';

const MAX_PART_BYTES = 255;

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

  constructor(run: SyncRun, root: string) {
    this.run = run;
    this.root = root;
  }

  /** Creates a folder and those above it. The root, `.`, is the user's choice, and so may be a symbolic link. */
  prepareFolder(name: string): Promise<void> {
    const prepared = this.folders.get(name) ?? (name === '.' ? this.createRoot() : this.createFolder(name));
    this.folders.set(name, prepared);
    return prepared;
  }

  /** Creates the folders above a file, and returns whether the file exists. */
  async prepareFile(name: string): Promise<boolean> {
    await this.prepareFolder(dirname(name));
    const path = join(this.root, name);
    const stats = await unlessMissing(lstat(path));
    if (stats?.isFile() === false) throw obstacleError(path, 'regular file');
    this.changedFolders.add(dirname(path));
    return stats !== null;
  }

  /** Makes the new names durable. */
  async sync(): Promise<void> {
    if (this.run.options.isDryRun) return;
    await this.run.forEach(
      [...this.changedFolders].map((path) => ({ path })),
      async ({ path }) => {
        const folder = await open(path, 'r');
        await folder.sync().finally(() => folder.close());
      },
    );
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
    const stats = await unlessMissing(lstat(path));
    if (stats?.isDirectory()) return;
    if (stats !== null) throw obstacleError(path, 'folder');
    if (!this.run.options.isDryRun) await mkdir(path, { recursive: true });
    this.changedFolders.add(dirname(path));
    this.run.record('mkdir', path);
  }
}

export function obstacleError(path: string, wanted: string): ArchipelagoError {
  return new ArchipelagoError('conflict', `${path} exists and is not a ${wanted}`, { hint: 'move or remove it' });
}
