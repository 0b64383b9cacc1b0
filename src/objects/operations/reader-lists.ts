/** Shows an account's admins who can read its objects. */
import {
  forEachBounded,
  type ListedReader,
  type OpenPathPage,
  REVOKED_HASH,
  type ReaderList,
} from '../../base/index.ts';
import { MAX_NAME_BYTES } from '../core/records.ts';
import type { Lookup } from '../policy/decision.ts';
import type { ContainerContext } from './containers.ts';
import { enforce, inspectOther, isAllowed, isOwner, isVirtual, type RequestContext } from './context.ts';
import { allowsEffect } from './effects.ts';
import { ReaderSurvey, type SurveyScope } from './reader-survey.ts';
import { ObjectError } from './types.ts';

const PARALLEL_LOOKUPS = 16;

/** A name that is empty or ends with a slash is a folder. Neither it nor the bucket needs to exist. */
export async function getReaders(context: ContainerContext, name: string): Promise<ReaderList> {
  const { account, container } = context.resource;
  enforceOwner(context);
  if (Buffer.byteLength(name) > MAX_NAME_BYTES) throw new ObjectError('object-name');
  // Neither ACLs nor temporary URLs apply there.
  if (isVirtual(context.core, context.resource)) return { readers: [], denied: [], sharedBy: null };
  const { found } = name === '' ? context : await inspectOther(context, { account, container, name });
  if (![null, name || null].every((path) => mayShow(context, found, container, path)))
    throw new ObjectError('forbidden', account);
  const list = await (await surveyFor(context)).readersOf(container, name);
  return { ...list, readers: await markSuspended(context, list.readers) };
}

/** Such readers stay in the list, because a resumption or a new key returns their access. */
async function markSuspended({ core, resource }: RequestContext, readers: readonly ListedReader[]) {
  const { authentication } = core;
  const isActive = async ({ kind, name }: ListedReader) => {
    const [account = '', user = ''] = name.split(':');
    if (!(await authentication.isOpen(resource.account, kind === 'temporary-url'))) return false;
    if (kind === 'account' || kind === 'admins') return authentication.isOpen(account);
    const found = kind === 'user' ? (await authentication.users.user(account, user))?.user : undefined;
    return found === undefined || found.keyHash !== REVOKED_HASH || Boolean(found.keys?.length || found.sso);
  };
  const marked = [...readers];
  await forEachBounded(readers.entries(), PARALLEL_LOOKUPS, async ([place, reader]) => {
    if (!(await isActive(reader)))
      marked[place] = { ...reader, limits: [...(reader.limits ?? []), { kind: 'suspended' }] };
  });
  return marked;
}

export async function listOpenPaths(
  context: RequestContext,
  scope: SurveyScope,
  marker: string | null,
): Promise<OpenPathPage> {
  enforceOwner(context);
  return (await surveyFor(context)).page(scope, marker);
}

/** No Allow of a policy suffices, because the lists have links, groups and the keys of the whole account. */
function enforceOwner(context: RequestContext): void {
  if (isOwner(context)) return;
  enforce(context, 'administer');
  throw new ObjectError('forbidden', context.resource.account);
}

/** A Deny of the request that shows a setting covers the readers that follow from it. */
function mayShow(context: RequestContext, found: Lookup, container: string, name: string | null): boolean {
  const request = { ...context, found, resource: { ...context.resource, container, name } };
  return name === null ? isAllowed(request, 'administer', 's3:GetBucketAcl') : allowsEffect(request, 'read-access');
}

/** A list of paths also discloses their names. */
function mayList(context: RequestContext, found: Lookup, container: string): boolean {
  return isAllowed(
    { ...context, found, resource: { ...context.resource, container, name: null } },
    'read',
    's3:ListBucket',
  );
}

/** Authorizes only the listings. */
export async function surveyFor(context: RequestContext): Promise<ReaderSurvey> {
  const { core, principal, resource, wallMs } = context;
  const { authentication } = core;
  return new ReaderSurvey({
    index: core.index,
    account: resource.account,
    wallMs,
    hasAdminShares: await authentication.supports(principal.identity, 'adminShares'),
    findAbsent: (names) => authentication.findAbsent(names),
    mayShow: (found, container, name) =>
      mayShow(context, found, container, name) && (name === null || mayList(context, found, container)),
  });
}
