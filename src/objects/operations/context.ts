/**
 * The entry to the object core. A protocol opens a `RequestContext` with the client's credentials, and passes it to one
 * operation. Each operation authorizes its own action again, which needs no further lookup.
 */

import type { Clock } from '../../base/index.ts';
import { type AccountScheduler, ANONYMOUS } from '../account-scheduler.ts';
import type { Signer } from '../auth/access-keys.ts';
import { temporaryUrlKeys } from '../auth/acl.ts';
import { type Authentication, REVOCATION_MS } from '../auth/authentication.ts';
import { type Action, allows, authorize, type Principal, type Resource, type Verdict } from '../auth/authorize.ts';
import type { CredentialService } from '../auth/credential-service.ts';
import type { AccountRateLimiter } from '../auth/rate-limit.ts';
import type { CallOrigin, IndexCaller, ObjectCalls, StatResult } from '../calls.ts';
import type { Identity } from '../core/identity.ts';
import type { ListQuery } from '../core/listing.ts';
import type { ObjectData } from '../data/object-data.ts';
import type { ConditionKey, ConditionValues } from '../policy/conditions.ts';
import { decide, type Lookup } from '../policy/decision.ts';
import {
  isBucketPermission,
  isPerObject,
  isReadOnly,
  managesPolicy,
  type Permission,
  permissionFor,
  reachesOldVersions,
} from '../policy/permissions.ts';
import { isRestricted, keyAllows } from '../policy/restrictions.ts';
import { requestCalls } from '../request-calls.ts';
import type { SharingChange } from '../sharing/calls.ts';
import { readerOf } from '../sharing/grants.ts';
import { hasPolicy, isKnownToHavePolicy, rememberPolicy, withPolicy } from './policy-lookups.ts';
import { countAnonymousRequest, countRequest } from './rate-limit.ts';
import type { RequestTrace } from './trace.ts';
import { ObjectError, type VirtualContainers } from './types.ts';

/** With this limit, every key that is derived from the name of an object fits into the index. */
export const MAX_ACCOUNT_NAME_BYTES = 256;

export interface ObjectCore {
  readonly authentication: Authentication;
  /** Absent in a simulation. */
  readonly credentialService?: CredentialService | undefined;
  /** Absent without a rate limit. */
  readonly rateLimiter?: AccountRateLimiter | undefined;
  /** Absent in a simulation. `index` must pass through it too. */
  readonly scheduler?: AccountScheduler;
  /** The owner of the object index, which has the records. The bytes go straight to the store through `data`. */
  readonly index: ObjectCalls;
  /** The caller behind `index`. Absent if `index` is the owner itself. */
  readonly ask?: IndexCaller;
  /** Present in the core of one request. */
  readonly origin?: CallOrigin;
  readonly data: ObjectData;
  readonly virtual: VirtualContainers;
  readonly clock: Clock;
}

/** Returns the core for one request. Its client must not use the share of an account merely by naming it. */
export function coreForRequest(core: ObjectCore, keepAlive: ((nowMs: number) => void) | undefined): ObjectCore {
  const { index, ask, clock } = core;
  const origin = { payer: ANONYMOUS, keepAlive: () => keepAlive?.(clock.nowMs()) };
  return { ...core, origin, index: ask === undefined ? index : requestCalls(index, ask, origin) };
}

/** The first account stays the payer: that of the user, or else the one that has admitted the anonymous client. */
export function chargeTo({ origin }: ObjectCore, account: string | undefined): void {
  if (origin?.payer === ANONYMOUS && account !== undefined) origin.payer = account;
}

export interface Credentials {
  readonly token: string | undefined;
  /** The user whose S3 keys signed the request. It takes the place of a token. */
  readonly signer?: Signer;
  /** For a temporary URL: tests whether `key` signed this request, and the URL is valid at `wallMs`. */
  readonly isSignedWith: ((key: string, wallMs: number) => boolean) | null;
  readonly referer: string | undefined;
}

export interface RequestContext<Target extends Resource = Resource> {
  readonly core: ObjectCore;
  readonly credentials: Credentials;
  readonly principal: Principal;
  readonly action: Action;
  /** What the request does, in the terms of a bucket policy. Without it, that follows from each action. */
  readonly permission?: Permission | undefined;
  readonly conditionValues?: ConditionValues | undefined;
  readonly resource: Target;
  /** The records of the resource when the context was opened. */
  readonly found: Lookup;
  readonly wallMs: number;
  /** The same moment on the monotonic clock. */
  readonly openedMs: number;
  /** The share and link that the request sets on the object that it creates. */
  readonly sharing?: SharingChange;
  /** `sharing` is ignored instead of refused if the client does not own that object. */
  readonly isSharingOptional?: boolean;
  /** The object that the request creates takes the tags of the one that it replaces, if the client may set tags. */
  readonly keepsTags?: true;
  /** Work that the admin API has started, such as a clone. */
  readonly hasNoClient?: true;
  /** For the clone of an `operator` token: the only buckets in which a large object may have segments. */
  readonly segmentBuckets?: readonly string[] | undefined;
  readonly trace?: RequestTrace | undefined;
}

/** Replaces the lookup for a small upload by an owner. The commit makes the same checks. */
export const NOT_LOOKED_UP: StatResult = { account: null, container: null, object: null };

export interface Opening
  extends Pick<RequestContext, 'action' | 'permission' | 'conditionValues' | 'resource' | 'trace'> {
  /** Marks an upload that costs less to store and then refuse than to check first. */
  readonly mayDefer: boolean;
}

/** Authorizes `action`. A request to a bucket with the permission of an object is left to `openOther`. */
export async function openRequest(
  core: ObjectCore,
  credentials: Credentials,
  identity: Identity | null,
  { action, permission, conditionValues, resource, mayDefer, trace }: Opening,
): Promise<RequestContext> {
  if (core.rateLimiter !== undefined && identity !== null) await countRequest(core, identity.account);
  const { isSignedWith, referer } = credentials;
  const unsigned = { identity, temporaryUrl: null, referer };
  const request = {
    core,
    credentials,
    principal: unsigned,
    action,
    permission,
    conditionValues,
    resource,
    found: NOT_LOOKED_UP,
    trace,
  };
  const isDeferrable = mayDefer && !core.data.classes.needsLookup && isSignedWith === null && hasOwnerRole(request);
  const isDeferred = isDeferrable && !isKnownToHavePolicy(core.index, resource);
  const found = isDeferred ? NOT_LOOKED_UP : await lookUp(request);
  if (isDeferrable && !isDeferred) rememberPolicy(core.index, resource, hasPolicy(found));
  const principal = principalOf({ ...request, found }, identity, core.clock.wallMs());
  if (isSignedWith !== null && principal.temporaryUrl === null)
    throw new ObjectError('bad-signature', resource.account);
  const admitted = admit({ ...request, principal, found });
  return core.rateLimiter === undefined || identity !== null ? admitted : admitted.then(countWithoutIdentity);
}

async function countWithoutIdentity(context: RequestContext): Promise<RequestContext> {
  const { core, principal, resource } = context;
  await (principal.temporaryUrl === null ? countAnonymousRequest : countRequest)(core, resource.account);
  return context;
}

/** Opens another resource for the same principal, such as the other end of a copy. */
export async function openOther<Target extends Resource>(
  context: RequestContext,
  action: Action,
  resource: Target,
  permission?: Permission,
) {
  const request = { ...context, action, permission, resource };
  return admit({ ...request, found: await lookUp(request) });
}

/** Looks up another resource without admitting the principal. The caller must decide before it uses the records. */
export async function inspectOther<Target extends Resource>(context: RequestContext, resource: Target) {
  const request = { ...context, permission: undefined, resource };
  return { ...request, found: await lookUp(request) };
}

/** Overrides values for the conditions of a policy, with what the request turns out to do. */
export function withConditionValues<Context extends Request>(
  context: Context,
  values: Partial<Record<ConditionKey, string>>,
): Context {
  return { ...context, conditionValues: (key: ConditionKey) => values[key] ?? context.conditionValues?.(key) };
}

export function credentialServiceOf({ credentialService }: ObjectCore): CredentialService {
  if (credentialService === undefined) throw new ObjectError('forbidden');
  return credentialService;
}

export const isVirtual = ({ virtual }: ObjectCore, { container }: Resource): boolean =>
  container !== null && virtual.has(container);

/** Looks for shares and a policy only if they can matter, so an owner's request usually costs one lookup. */
async function lookUp(request: Request): Promise<Lookup> {
  const { core, principal, permission } = request;
  const { account, container, name } = request.resource;
  const resource = { account, container, name };
  if (isVirtual(core, resource)) return NOT_LOOKED_UP;
  let found = await core.index.look(resource);
  // A superuser can name any account. A stored account with a longer name stays usable.
  if (found.account === null && Buffer.byteLength(account) > MAX_ACCOUNT_NAME_BYTES)
    throw new ObjectError('account-name');
  const { identity } = principal;
  const mayBeShared = identity !== null && (container === null ? found.account : found.container?.hasShares);
  if (mayBeShared && !hasOwnerRole(request))
    found = await core.index.lookShared({ ...resource, reader: readerOf(identity) });
  // An owner must be able to replace a policy that cannot be read.
  if (!hasPolicy(found) || (managesPolicy(permission) && isOwner(request))) return found;
  const guarded = await withPolicy(core.index, resource, found);
  return request.hasNoClient ? withoutClientDenials(guarded) : guarded;
}

/** A negated condition on the client, such as `NotIpAddress`, would deny all work that has no client. */
function withoutClientDenials(found: Lookup): Lookup {
  const statements = (found.policy?.statements ?? []).filter(
    ({ effect, conditions }) => effect === 'Allow' || !conditions.some(({ key }) => key.startsWith('aws:')),
  );
  return { ...found, policy: { statements } };
}

type Request<Target extends Resource = Resource> = Omit<RequestContext<Target>, 'wallMs' | 'openedMs'>;

function principalOf({ credentials, resource, found }: Request, identity: Identity | null, wallMs: number): Principal {
  const { isSignedWith, referer } = credentials;
  const signs = (level: 'account' | 'container') =>
    isSignedWith !== null && temporaryUrlKeys(found[level]?.headers, level).some((key) => isSignedWith(key, wallMs));
  const { account, container } = resource;
  const temporaryUrl = signs('account')
    ? { account, container: null }
    : signs('container')
      ? { account, container }
      : null;
  return { identity, temporaryUrl, referer };
}

async function admit<Target extends Resource>(request: Request<Target>): Promise<RequestContext<Target>> {
  const { core, principal, action, resource } = request;
  const verdict = isPerObject(request.permission, resource) ? null : admissionOf(request, action);
  // An account without active users serves only operators: its ACLs, policies and temporary URLs have no effect.
  if (verdict === 'granted' && !(await core.authentication.isOpen(resource.account, principal.temporaryUrl !== null))) {
    const isAnonymous = principal.identity === null || principal.temporaryUrl !== null;
    throw new ObjectError(isAnonymous ? 'unauthenticated' : 'forbidden', resource.account);
  }
  if (verdict !== null) {
    chargeTo(core, resource.account);
    if (request.trace?.account === null) traceAdmission(request.trace, request);
  }
  return { ...request, wallMs: core.clock.wallMs(), openedMs: core.clock.nowMs() };
}

export function traceAdmission(trace: RequestTrace, { principal, resource, found }: Request): void {
  trace.account = principal.identity?.account ?? resource.account;
  if (found.container !== null || found === NOT_LOOKED_UP) trace.resource = resource;
}

/** Unless a container ACL or a share admits the reader, only the right to list discloses that an object is missing. */
function admissionOf(request: Request, action: Action): Verdict {
  const { found, resource } = request;
  if (resource.name === null && !isBucketPermission(request.permission) && isRestricted(request.principal.identity))
    return enforce(request, action, request.permission ?? leastPermission(action, resource));
  const isMissing = action === 'read' && resource.name !== null && found.container !== null && found.object === null;
  if (!isMissing || allows(baseVerdictOf(request, action)) || reachesOldVersions(request.permission))
    return enforce(request, action);
  const listing = withConditionValues(
    { ...request, resource: { ...resource, name: null } },
    { 's3:prefix': resource.name },
  );
  return enforce(listing, 'read', 's3:ListBucket');
}

/** A Swift request for an account or a container names no permission. Its operation enforces the exact one. */
function leastPermission(action: Action, { container }: Resource): Permission | undefined {
  if (action === 'write') return container === null ? 'bulk-delete' : 'write-data';
  return action === 'browse' && container === null ? 's3:ListAllMyBuckets' : undefined;
}

function isWithinKey(request: Request, action: Action, permission: Permission | undefined): boolean {
  const { principal, resource } = request;
  if (!isRestricted(principal.identity)) return true;
  const wanted = permission ?? permissionFor(action, resource, request.permission);
  return keyAllows(principal.identity, action, resource, wanted);
}

/** Guards the management of access where no role is needed, such as that of a user's own keys. */
export function enforceUnrestricted(identity: Identity | null): void {
  if (isRestricted(identity)) throw new ObjectError('restricted-key');
}

/** Returns the verdict as it would be without a policy, canned ACLs and the key's restriction. */
export function baseVerdictOf({ core, principal, resource, found }: Request, action: Action): Verdict {
  const headers = found.container?.headers ?? {};
  const sharing = found.sharing && { ...found.sharing, ownerHeaders: found.account?.headers ?? {} };
  return authorize(principal, action, { ...resource, headers, isVirtual: isVirtual(core, resource), sharing });
}

/** `permission` defaults to that of the request if it covers the action, and otherwise follows from the action. */
export function verdictOf(request: Request, action: Action, permission?: Permission): Verdict {
  if (!isWithinKey(request, action, permission)) return 'forbidden';
  const base = baseVerdictOf(request, action);
  if (request.found.container === null || (request.found.policy === undefined && allows(base))) return base;
  const wanted = permission ?? permissionFor(action, request.resource, request.permission);
  return isBucketPermission(wanted) ? decide(request, base, action, wanted) : base;
}

export const isAllowed = (request: Request, action: Action, permission?: Permission): boolean =>
  allows(verdictOf(request, action, permission));

/** Ignores the key's restriction, so it must never be the only guard. */
export const hasOwnerRole = (request: Request): boolean => baseVerdictOf(request, 'administer') === 'owner';

/** By the user's role, and with an unrestricted key. A policy may still deny an owner something. */
export const isOwner = (request: Request): boolean =>
  !isRestricted(request.principal.identity) && hasOwnerRole(request);

/** Must guard the listing of what is shared. The caller must filter an account's containers for a confined key. */
export function enforceBrowsing(request: Request): void {
  enforce(request, 'browse', leastPermission('browse', request.resource));
}

/** Must guard each listing, because a policy can depend on the prefix. */
export function enforceListing(request: Request, action: Action, query: ListQuery, permission: Permission): void {
  const values = { 's3:prefix': query.prefix, 's3:delimiter': query.delimiter };
  enforce(
    withConditionValues({ ...request, resource: { ...request.resource, name: null } }, values),
    action,
    permission,
  );
}

/** Whether the client sees the account or container only through its shares. */
export function isFiltered(context: Request): boolean {
  enforceBrowsing(context);
  return !isAllowed(context, 'read', leastPermission('browse', context.resource));
}

/** Returns the request as it would be if nothing were shared. A share covers only the current version of an object. */
export function withoutShares<Context extends Request>(context: Context): Context {
  const { sharing, ...found } = context.found;
  return sharing === undefined ? context : { ...context, found };
}

/** Throws unless the action is allowed. A denial does not disclose whether the resource exists. */
export function enforce(request: Request, action: Action, permission?: Permission): Verdict {
  const verdict = verdictOf(request, action, permission);
  if (verdict !== 'owner' && verdict !== 'granted')
    throw new ObjectError(
      isWithinKey(request, action, permission) ? verdict : 'restricted-key',
      request.resource.account,
    );
  if (action === 'read' || action === 'browse' || !isVirtual(request.core, request.resource)) return verdict;
  if (!isReadOnly(permission ?? request.permission)) throw new ObjectError('read-only');
  return verdict;
}

/**
 * Passes a request body through, and authorizes the request again at its end. A body may take hours to arrive. If the
 * account is removed meanwhile, the request must not change the objects of the next account with that name. A token or
 * URL that has merely expired since the start of the request still counts, but an expired key does not.
 */
export async function* whileAuthorized(context: RequestContext, body: AsyncIterable<Uint8Array> | undefined) {
  yield* body ?? [];
  await confirmAuthorized(context);
}

/** Returns null if the key of the request has ended since. */
export function currentIdentity({ core, credentials, principal, wallMs }: RequestContext): Promise<Identity | null> {
  return credentials.signer
    ? core.authentication.confirmSigner(credentials.signer)
    : core.authentication.identifyAt(credentials.token, wallMs - REVOCATION_MS, principal.identity);
}

/** Authorizes a request again after long work. See `whileAuthorized`. */
export async function confirmAuthorized(context: RequestContext): Promise<void> {
  const { core, resource } = context;
  if (core.clock.nowMs() - context.openedMs <= REVOCATION_MS) return;
  const wallMs = context.wallMs - REVOCATION_MS;
  const [identity, found] = await Promise.all([currentIdentity(context), lookUp(context)]);
  await admit({ ...context, found, principal: principalOf({ ...context, found }, identity, wallMs) }).catch((error) => {
    throw error instanceof ObjectError ? new ObjectError('revoked', resource.account) : error;
  });
}
