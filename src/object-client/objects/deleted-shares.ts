/** The shares that outlive a deletion would open the next objects with those names. */
import { ArchipelagoError } from '../../base/portable.ts';
import type { Container } from '../container.ts';
import { warningFor } from '../failures.ts';
import { endShares, listNames, listOpenPaths } from '../readers.ts';

interface ShareOptions {
  readonly endsShares?: boolean;
  readonly versionId?: string | undefined;
  onWarning?(message: string): void;
}

/** Ends such shares after `remove`, or warns of them. `path` is the name of a file, or a folder's prefix. */
export async function withSharesOf(
  container: Container,
  path: string,
  { endsShares, versionId, onWarning }: ShareOptions,
  remove: () => Promise<number>,
): Promise<number> {
  if (endsShares) return removeWithShares(container, path, remove);
  const count = await remove();
  if (onWarning === undefined || versionId !== undefined) return count;
  const warning = await describeRemaining(container, path).catch(warningFor('the shares of the deleted path'));
  if (warning !== null) onWarning(warning);
  return count;
}

async function removeWithShares(container: Container, path: string, remove: () => Promise<number>): Promise<number> {
  const count = await remove().catch(async (error) => {
    // An earlier deletion may have left only the shares.
    if (error instanceof ArchipelagoError && error.code === 'not-found' && (await endShares(container, path)) > 0)
      return null;
    throw error;
  });
  if (count !== null) await endShares(container, path);
  return count ?? 0;
}

async function describeRemaining(container: Container, path: string): Promise<string | null> {
  const paths = container.name === 'snapshots' ? [] : await listOpenPaths(container, path);
  return describeOpenPaths(container, paths, 'repeat the command with --end-shares to end that');
}

/** Returns a warning if a shared path below `prefix` had `deleted` objects, and has no `remaining` one. */
export async function describeEmptiedShares(
  container: Container,
  prefix: string,
  names: { readonly deleted: Iterable<string>; readonly remaining: Iterable<string> },
): Promise<string | null> {
  const paths = await listOpenPaths(container, prefix);
  if (paths.length === 0) return null;
  const [deleted, remaining] = [stemsOf(names.deleted), stemsOf(names.remaining)];
  const emptied = paths.filter(({ name }) => deleted.has(stemOf(name)) && !remaining.has(stemOf(name)));
  return describeOpenPaths(container, emptied, '`archipelago objects rm --recursive --end-shares PATH` ends that');
}

const stemOf = (name: string) => name.replace(/\/$/, '');

/** Returns the names and the folders above them, without final slashes. */
function stemsOf(names: Iterable<string>): Set<string> {
  const stems = new Set<string>();
  for (const name of names)
    for (let stem = stemOf(name); stem !== '' && !stems.has(stem); stem = stem.replace(/\/?[^/]*$/, ''))
      stems.add(stem);
  return stems;
}

function describeOpenPaths(container: Container, paths: readonly { readonly name: string }[], remedy: string) {
  if (paths.length === 0) return null;
  const names = listNames(container, paths);
  return `these paths stay shared, so their readers get any new object there: ${names}; ${remedy}`;
}
