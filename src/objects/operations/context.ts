/**
 * The entry to the object core. A protocol opens a `RequestContext` with the client's credentials, and passes it to one
 * operation. Each operation authorizes its own action again, which needs no further lookup.
 */

import type { Clock } from '../../base/index.ts';
import type { Signer } from '../auth/access-keys.ts';
import { temporaryUrlKeys } from '../auth/acl.ts';
import { type Authentication, type Identity, REVOCATION_MS } from '../auth/authentication.ts';
import { type Action, authorize, type Principal, type Resource, type Verdict } from '../auth/authorize.ts';
import type { RateLimiter } from '../auth/rate-limit.ts';
import type { ObjectCalls, StatResult } from '../calls.ts';
import type { ObjectData } from '../data/object-data.ts';
import type { SharingChange } from '../sharing/calls.ts';
import { countAnonymousRequest, countRequest } from './rate-limit.ts';
import { ObjectError, type VirtualContainers } from './types.ts';

export interface ObjectCore {
  readonly authentication: Authentication;
  /** Absent without a rate limit. */
  readonly rateLimiter?: RateLimiter | undefined;
  /** The owner of the object index, which has the records. The bytes go straight to the store through `data`. */
  readonly index: ObjectCalls;
  readonly data: ObjectData;
  readonly virtual: VirtualContainers;
  readonly clock: Clock;
}

export interface Credentials {
  readonly token: string | undefined;
  /** The user whose S3 keys signed the request. It takes the place of a token. */
  readonly signer?: Signer;
  /** For a temporary URL: tests whether `key` signed this request, and the URL is valid at `wallMs`. */
  readonly isSignedWith: ((key: string, wallMs: number) => boolean) | null;
  readonly referer: string | undefined;
}

/** An action of S3's policies, such as `s3:GetObject`. */
export type Permission = `s3:${string}`;

export interface RequestContext<Target extends Resource = Resource> {
  readonly core: ObjectCore;
  readonly credentials: Credentials;
  readonly principal: Principal;
  readonly action: Action;
  /** What a bucket policy calls the request. */
  readonly permission?: Permission | undefined;
  readonly resource: Target;
  /** The records of the resource when the context was opened. */
  readonly found: StatResult;
  readonly wallMs: number;
  /** The same moment on the monotonic clock. */
  readonly openedMs: number;
  /** The share and link that the request sets on the object that it creates. */
  readonly sharing?: SharingChange;
}

/** Replaces the lookup for a small upload by an owner. The commit makes the same checks. */
export const NOT_LOOKED_UP: StatResult = { account: null, container: null, object: null };

/** Authorizes `action`. `mayDefer` marks an upload that costs less to store and then refuse than to check first. */
export async function openRequest(
  core: ObjectCore,
  credentials: Credentials,
  identity: Identity | null,
  {
    action,
    permission,
    resource,
    mayDefer,
  }: Pick<RequestContext, 'action' | 'permission' | 'resource'> & { mayDefer: boolean },
): Promise<RequestContext> {
  if (core.rateLimiter !== undefined && identity !== null) await countRequest(core, identity.account);
  const { isSignedWith, referer } = credentials;
  const unsigned = { identity, temporaryUrl: null, referer };
  const request = { core, credentials, principal: unsigned, action, permission, resource, found: NOT_LOOKED_UP };
  const isDeferred = mayDefer && isSignedWith === null && verdictOf(request, action) === 'owner';
  const found = isDeferred ? NOT_LOOKED_UP : await lookUp(core, resource, unsigned);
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
export async function openOther<Target extends Resource>(context: RequestContext, action: Action, resource: Target) {
  return admit({ ...context, action, resource, found: await lookUp(context.core, resource, context.principal) });
}

/** Must precede every use of a feature that version 0.3.0 lacks. */
export async function requireUpgrade({ data }: ObjectCore): Promise<void> {
  if (!(await data.isUpgraded())) throw new ObjectError('needs-upgrade');
}

export const isVirtual = ({ virtual }: ObjectCore, { container }: Resource): boolean =>
  container !== null && virtual.has(container);

/** Looks for shares only if they can matter, so an owner's request costs one lookup. */
async function lookUp(core: ObjectCore, { account, container, name }: Resource, principal: Principal) {
  const resource = { account, container, name };
  if (isVirtual(core, resource)) return NOT_LOOKED_UP;
  const found = await core.index.look(resource);
  const { identity } = principal;
  if (identity === null || !(container === null ? found.account : found.container?.hasShares)) return found;
  const isOwner = authorize(principal, 'administer', { ...resource, headers: {}, isVirtual: false }) === 'owner';
  if (isOwner || !(await core.data.isUpgraded())) return found;
  return core.index.lookShared({ ...resource, reader: { account: identity.account, user: identity.user } });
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
  // An account without users serves only operators: its ACLs and temporary URLs have no effect.
  if (enforce(request, action) === 'granted' && !(await core.authentication.isOpen(resource.account))) {
    const isAnonymous = principal.identity === null || principal.temporaryUrl !== null;
    throw new ObjectError(isAnonymous ? 'unauthenticated' : 'forbidden', resource.account);
  }
  return { ...request, wallMs: core.clock.wallMs(), openedMs: core.clock.nowMs() };
}

export function verdictOf({ core, principal, resource, found }: Request, action: Action): Verdict {
  const headers = found.container?.headers ?? {};
  const sharing = found.sharing && { ...found.sharing, ownerHeaders: found.account?.headers ?? {} };
  return authorize(principal, action, { ...resource, headers, isVirtual: isVirtual(core, resource), sharing });
}

export const isOwner = (request: Request): boolean => verdictOf(request, 'administer') === 'owner';

/** Whether the client sees the account or container only through its shares. */
export function isFiltered(context: Request): boolean {
  enforce(context, 'browse');
  const verdict = verdictOf(context, 'read');
  return verdict !== 'owner' && verdict !== 'granted';
}

/** Returns the request as it would be if nothing were shared. A share covers only the current version of an object. */
export function withoutShares<Context extends Request>(context: Context): Context {
  const { sharing, ...found } = context.found;
  return sharing === undefined ? context : { ...context, found };
}

/** Throws unless the action is allowed. A denial does not disclose whether the resource exists. */
export function enforce(request: Request, action: Action): Verdict {
  const verdict = verdictOf(request, action);
  if (verdict !== 'owner' && verdict !== 'granted') throw new ObjectError(verdict, request.resource.account);
  if (action !== 'read' && action !== 'browse' && isVirtual(request.core, request.resource))
    throw new ObjectError('read-only');
  return verdict;
}

/**
 * Passes a request body through, and authorizes the request again at its end. A body may take hours to arrive. If the
 * account is removed meanwhile, the request must not change the objects of the next account with that name. Credentials
 * that have merely expired since the start of the request still count.
 */
export async function* whileAuthorized(context: RequestContext, body: AsyncIterable<Uint8Array> | undefined) {
  yield* body ?? [];
  await confirmAuthorized(context);
}

/** Authorizes a request again after long work. See `whileAuthorized`. */
export async function confirmAuthorized(context: RequestContext): Promise<void> {
  const { core, credentials, resource } = context;
  if (core.clock.nowMs() - context.openedMs <= REVOCATION_MS) return;
  const wallMs = context.wallMs - REVOCATION_MS;
  const [identity, found] = await Promise.all([
    credentials.signer
      ? core.authentication.confirmSigner(credentials.signer)
      : core.authentication.identifyAt(credentials.token, wallMs),
    lookUp(core, resource, context.principal),
  ]);
  await admit({ ...context, found, principal: principalOf({ ...context, found }, identity, wallMs) }).catch((error) => {
    throw error instanceof ObjectError ? new ObjectError('revoked', resource.account) : error;
  });
}
