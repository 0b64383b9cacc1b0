/**
 * Asks the gateway to end the shares of deleted paths. From feature level 8 on, the deletion itself has ended them,
 * except those of paths that had no object.
 */
import { ArchipelagoError } from '../../base/portable.ts';
import type { Container } from '../container.ts';
import { ignoreCodes } from '../failures.ts';
import { endShares, listOpenPaths } from '../readers.ts';

/** Only an account admin with an unrestricted key may send the request. */
const endIfAllowed = async (container: Container, path: string): Promise<number> =>
  (await endShares(container, path).catch(ignoreCodes('forbidden', 'not-found', 'read-only'))) ?? 0;

/** `path` is the name of a file, or a folder's prefix. */
export async function withSharesOf(
  container: Container,
  path: string,
  { versionId }: { readonly versionId?: string | undefined },
  remove: () => Promise<number>,
): Promise<number> {
  if (versionId !== undefined) return remove();
  const count = await remove().catch(async (error) => {
    // An earlier deletion may have left only the shares.
    if (error instanceof ArchipelagoError && error.code === 'not-found' && (await endIfAllowed(container, path)) > 0)
      return null;
    throw error;
  });
  if (count !== null) await endIfAllowed(container, path);
  return count ?? 0;
}

/** Ends each share below `prefix` whose path had `deleted` objects, and has no `remaining` one. */
export async function endEmptiedShares(
  container: Container,
  prefix: string,
  names: { readonly deleted: Iterable<string>; readonly remaining: Iterable<string> },
): Promise<void> {
  const paths = (await listOpenPaths(container, prefix).catch(ignoreCodes('forbidden'))) ?? [];
  if (paths.length === 0) return;
  const [deleted, remaining] = [stemsOf(names.deleted), stemsOf(names.remaining)];
  for (const { name } of paths)
    if (deleted.has(stemOf(name)) && !remaining.has(stemOf(name))) await endIfAllowed(container, name);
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
