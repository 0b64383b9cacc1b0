/**
 * Ends access at and below a path, and then fails if another cause still gives it. What can be ended is ended even
 * then, so that no ACL or group blocks a revocation.
 *
 * Each shared path takes one index step, and none of them opens anything. The path's own share changes last, so a
 * repeated request finishes an interrupted one.
 */
import { forEachBounded } from '../../base/index.ts';
import { AccountOverload } from '../account-overload.ts';
import { type Conditions, evaluateConditions } from '../core/conditions.ts';
import type { SharingChange } from '../sharing/calls.ts';
import type { EndedRevocation } from '../sharing/ended.ts';
import { EVERY_USER, formatGrants, NO_GRANT, resolveGrants } from '../sharing/grants.ts';
import { folderPrefix, type SharedPath } from '../sharing/paths.ts';
import * as rules from '../sharing/revocation.ts';
import type { ContainerContext } from './containers.ts';
import { enforce } from './context.ts';
import { checkLengths } from './moves.ts';
import type { ObjectContext } from './objects.ts';
import { findPublicObjects, readPathsAround, refuseRemainingAccess } from './remaining-access.ts';
import { ObjectError, unlessRefused } from './types.ts';

const PARALLEL_STEPS = 8;
/** For shares that other requests keep changing. */
const MAX_PASSES = 8;

const headersOf = ({ found }: ObjectContext) => found.account?.headers ?? {};

/**
 * Revokes the named entries in both spellings of the path, and below. Naming `.none` ends the path's hiding. Returns
 * the entries that no share had.
 */
export async function revokeAccess(opened: ContainerContext, path: string, named: EndedRevocation): Promise<string[]> {
  enforce(opened, 'administer');
  if (opened.found.container === null) throw new ObjectError('no-container');
  checkLengths([path]);
  const context = { ...opened, resource: { ...opened.resource, name: path } };
  const audiencesOf = (entry: string) => rules.audiencesNamedBy(entry, context.resource.account);
  const entries = named.read === 'all' ? [] : named.read;
  const revocation: rules.Revocation = {
    read: named.read === 'all' ? 'all' : entries.filter((entry) => entry !== NO_GRANT.text).flatMap(audiencesOf),
    write: named.write.flatMap(audiencesOf),
    endsLinks: named.endsLinks,
    kept: [],
    hides: false,
  };
  const changed = await revokeWithin(context, revocation, { opens: entries.includes(NO_GRANT.text) });
  await finish(context, revocation);
  const grants = changed.flatMap((each) => each.grants);
  const isUnmatched = (entry: string) =>
    !grants.some(({ text, audience }) => text === entry || rules.isAmong(audience, audiencesOf(entry)));
  return [...entries, ...named.write].filter(isUnmatched);
}

/** Sets the share or the link of a path. The caller has authorized that. */
export async function replaceSharing(context: ObjectContext, change: SharingChange, conditions: Conditions) {
  const { core, resource } = context;
  const store = async (more?: SharingChange) =>
    unlessRefused(await core.index.changeSharing({ ...resource, ...change, ...more, conditions }));
  const { object, sharing } = await core.index.lookShared({ ...resource, reader: null });
  const own = sharing?.share?.name === resource.name ? sharing.share : null;
  const owner = { account: resource.account, headers: headersOf(context) };
  const grants = change.grants && resolveGrants(change.grants, owner, own?.grants ?? []);
  const revocationAt = (target: rules.SharedName) => rules.revocationByChange(target, grants, change, owner.headers);
  const alone = { name: resource.name, find: (path: string) => (path === resource.name ? own : null) };
  if (grants?.length !== 0 && !rules.revokesAny(revocationAt(alone))) return void (await store());
  const isExpected = (change.expectedGrants ?? formatGrants(own?.grants ?? [])) === formatGrants(own?.grants ?? []);
  if (!isExpected || evaluateConditions(conditions, object) !== 'met') throw new ObjectError('unmet');
  const paths = await readPathsAround(context);
  const target = { name: resource.name, find: (path: string) => paths.get(path) };
  const revocation = revocationAt(target);
  await revokeWithin(context, revocation, { except: resource.name });
  // Below the feature level, the index step would open the path.
  const kept = grants && !change.allowsExposure && { grants: rules.keepHidden(target, grants) };
  await store({ ...kept, isPartOfRevocation: true });
  await finish(context, revocation);
}

/** Returns the changed paths as they were. */
async function revokeWithin(
  context: ObjectContext,
  revocation: rules.Revocation,
  { except, opens = false }: { readonly except?: string; readonly opens?: boolean },
): Promise<SharedPath[]> {
  const { core, resource } = context;
  const isOwn = ({ name }: SharedPath) => folderPrefix(name) === folderPrefix(resource.name);
  const changed: SharedPath[] = [];
  for (let pass = 0; pass < MAX_PASSES; pass++) {
    const paths = await readPathsAround(context);
    let isOutdated = false;
    const revoke = async (path: SharedPath) => {
      const { name } = path;
      const allowsExposure = opens && isOwn(path);
      const rest = rules.withoutRevoked(path.grants, revocation, headersOf(context));
      const grants = allowsExposure
        ? rest.filter(({ text }) => text !== NO_GRANT.text)
        : rules.keepHidden({ name, find: (each) => paths.get(each) }, rest);
      const expectedGrants = formatGrants(path.grants);
      const change = {
        ...(formatGrants(grants) !== expectedGrants && { grants, expectedGrants }),
        ...(revocation.endsLinks && path.link !== '' && { link: '' }),
      };
      if (Object.keys(change).length === 0) return;
      const terms = { conditions: {}, isPartOfRevocation: true, ...(allowsExposure && { allowsExposure }) } as const;
      const result = await core.index.changeSharing({ ...resource, name, ...change, ...terms });
      if (result?.refused === 'unmet') isOutdated = true;
      else if (unlessRefused(result) === null) changed.push(path);
    };
    const within = [...paths.values()].filter(({ name }) => name !== except && rules.isWithin(name, resource.name));
    for (const isLast of [false, true])
      await forEachBounded(
        within.filter((path) => isOwn(path) === isLast),
        PARALLEL_STEPS,
        revoke,
      );
    if (!isOutdated) return changed;
  }
  throw new AccountOverload('other requests kept changing the shares that this request revokes');
}

/** Ends the access that is in no share, and reports the rest. */
async function finish(context: ObjectContext, revocation: rules.Revocation): Promise<void> {
  const { core, resource } = context;
  if (!rules.revokesAny(revocation)) return;
  await core.index.revokeEnded({ ...resource, revocation: endedRevocationOf(context, revocation) });
  const publicNames: string[] = [];
  for await (const names of findPublicObjects(context))
    if (revocation.endsLinks)
      await forEachBounded(names, PARALLEL_STEPS, async (name) => {
        const result = await core.index.changeAttributes({ ...resource, name, change: { isPublic: null } });
        if (!('refused' in result) || result.refused !== 'no-object') unlessRefused(result);
      });
    else if (publicNames.push(...names) > 0) break;
  await refuseRemainingAccess(context, revocation, publicNames);
}

/** No listing shows ended access, so it also loses the entries that admit more than the revoked users. */
function endedRevocationOf(
  context: ObjectContext,
  { read, write, endsLinks, kept }: rules.Revocation,
): EndedRevocation {
  const entriesOf = (audiences: readonly string[]) => {
    const overlaps = (member: string) =>
      rules.isAmong(member, audiences) || audiences.some((each) => rules.isAmong(each, [member]));
    const wider = audiences.length === 0 ? [] : [EVERY_USER, ...rules.groupsWith(overlaps, headersOf(context))];
    return [...audiences, ...wider.filter((each) => !kept.some(({ audience }) => audience === each))].map((each) =>
      each.replace(/^@/, `${context.resource.account}:`),
    );
  };
  return { read: read === 'all' ? read : entriesOf(read), write: entriesOf(write), endsLinks };
}
