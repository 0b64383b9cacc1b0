/**
 * Reduces the shares and links of a bucket, so that each name is open only to users whom both the backup and a later
 * one admit. The nearest share decides, so a revoked share must keep hiding its path, and a new one can revoke access.
 */
import type { RowOf } from '../rows.ts';

export type SharedPath = RowOf<'share'>['path'];
type Grant = SharedPath['grants'][number];
type Paths = ReadonlyMap<string, SharedPath>;

/**
 * No account can have this name. The node therefore leaves the grant out and counts it, and closes the path if it lies
 * below another share or link.
 */
const REVOKED = '-revoked';
const NO_GRANT: Grant = { access: 'read', text: '.none', audience: '.none' };

/** The kind and the expiry of a stored link are suffixes of its token. */
const tokenOf = (link: string): string => link.split('.')[0]!;
const prefixOf = (name: string): string => (name.endsWith('/') ? name : `${name}/`);
const byName = (paths: readonly SharedPath[]): Paths => new Map(paths.map((path) => [path.name, path]));

export function narrowShares(paths: readonly SharedPath[], laterPaths: readonly SharedPath[]): SharedPath[] {
  const [before, later] = [byName(paths), byName(laterPaths)];
  const laterShares = laterPaths.filter(({ grants }) => grants.length > 0);
  const links = new Map(laterPaths.flatMap((path) => (path.link === '' ? [] : [[tokenOf(path.link), path] as const])));
  const result = new Map<string, SharedPath>();
  for (const path of paths) {
    const grants = intersect(path.grants, grantsAt(path.name, later));
    result.set(path.name, { ...path, grants, link: links.get(tokenOf(path.link))?.link ?? '' });
  }
  const restrict = (name: string, isFolder: boolean) => {
    if (result.get(name)?.grants.length) return;
    const grants = intersect(grantsAt(name, before), grantsAt(name, later));
    result.set(name, {
      name,
      link: '',
      isFolder,
      ...result.get(name),
      grants: grants.length > 0 ? grants : [NO_GRANT],
    });
  };
  for (const { name, grants, isFolder } of laterShares)
    if (!grantsAt(name, before).every((grant) => isCovered(grant, grants))) restrict(name, isFolder);
  for (const { name, link } of paths) {
    // Any share inside a folder hides its path from the link. The folder may have moved since.
    const folder = link.includes('.folder') && links.get(tokenOf(link));
    if (!folder) continue;
    const prefix = prefixOf(folder.name);
    for (const share of laterShares)
      if (share.name !== prefix && share.name.startsWith(prefix))
        restrict(prefixOf(name) + share.name.slice(prefix.length), share.isFolder);
  }
  return [...result.values()];
}

/** Returns the grants of the nearest share. For `a/b`, that is the first one of `a/b`, `a/` and `a`. */
function grantsAt(name: string, paths: Paths): readonly Grant[] {
  for (let end = name.length; end > 0; end--) {
    const isPath = end === name.length || name[end] === '/' || name[end - 1] === '/';
    const grants = isPath ? paths.get(name.slice(0, end))?.grants : undefined;
    if (grants?.length) return grants;
  }
  return [];
}

function intersect(grants: readonly Grant[], later: readonly Grant[]): Grant[] {
  const kept = grants.flatMap((grant) => {
    if (isCovered(grant, later)) return grant;
    const narrower = later.filter((each) => isCovered(each, [grant]) && !each.audience.startsWith(NO_GRANT.audience));
    return [{ ...grant, audience: REVOKED }, ...narrower];
  });
  return [...new Set(kept)];
}

function isCovered({ access, audience }: Grant, grants: readonly Grant[]): boolean {
  const wider = [audience, audience.split(':')[0], '*'];
  return (
    audience.startsWith(NO_GRANT.audience) ||
    grants.some((each) => wider.includes(each.audience) && (each.access === 'write' || access === 'read'))
  );
}
