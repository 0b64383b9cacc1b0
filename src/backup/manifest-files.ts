/** Works through the manifests of a target in parallel, with bounded memory. */
import { BACKUP_ID } from '../api/backups/views.ts';
import { forEachBounded } from '../base/index.ts';
import { ByteBudget } from './byte-budget.ts';
import { PARALLEL_LOOKUPS, PARALLEL_REQUESTS } from './context.ts';
import { MANIFESTS } from './target/format.ts';
import type { Target } from './target/target.ts';
import type { FileEntry } from './target/transport.ts';

/** A decoded manifest takes about four times its size. */
const MAX_BYTES_IN_FLIGHT = 16 * 1024 ** 2;

export interface ManifestFile extends Pick<FileEntry, 'stat'> {
  /** The file's name, which may not be a valid id. */
  readonly id: string;
}

/** Skips hidden files, as `listNames` does. */
export async function listManifestFiles(target: Target, directory = MANIFESTS, prefix?: string) {
  const files: ManifestFile[] = [];
  for await (const { key, stat } of target.list(directory, prefix))
    files.push({ id: key.slice(directory.length + 1), stat });
  return files.filter(({ id }) => !id.startsWith('.')).sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Returns the manifests of those ids that have one. A few ids cost no listing of all others. */
export async function findManifestFiles(target: Target, ids: readonly string[]): Promise<Map<string, ManifestFile>> {
  const valid = ids.filter((id) => BACKUP_ID.test(id));
  const prefixes = target.listsByPrefix && valid.length <= PARALLEL_REQUESTS ? valid : [undefined];
  const listings = await Promise.all(prefixes.map((prefix) => listManifestFiles(target, MANIFESTS, prefix)));
  const listed = new Map(listings.flat().map((file) => [file.id, file]));
  return new Map(valid.filter((id) => listed.has(id)).map((id) => [id, listed.get(id)!]));
}

/** `work` may hold its manifest in memory until it ends. */
export function forEachManifest(files: readonly ManifestFile[], work: (id: string) => Promise<void>): Promise<void> {
  const budget = new ByteBudget(MAX_BYTES_IN_FLIGHT, PARALLEL_LOOKUPS);
  return forEachBounded(files, Math.min(files.length, PARALLEL_LOOKUPS), async ({ id, stat }) => {
    // The read reports what is wrong with the file.
    const file = await stat().catch(() => null);
    await budget.run(file?.sizeBytes ?? 0, () => work(id));
  });
}
