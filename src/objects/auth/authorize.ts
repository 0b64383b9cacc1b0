/** The one access decision for accounts, containers and objects, whichever protocol carries the request. */
import type { Headers } from '../core/records.ts';
import { aclOf, allowsReferrer, namesUser } from './acl.ts';
import type { Identity } from './authentication.ts';

export interface Principal {
  /** Null for an anonymous client. */
  readonly identity: Identity | null;
  /** The scope of the key that signed the request's temporary URL. A null container means the whole account. */
  readonly temporaryUrl: Omit<Resource, 'name'> | null;
  /** The referring page, as the client reports it. */
  readonly referer: string | undefined;
}

/** Only owners may `administer`: use the account itself, change containers, delete in bulk, and read ACLs and keys. */
export type Action = 'read' | 'write' | 'administer';

/** An account, a container (`name` is null) or an object. */
export interface Resource {
  readonly account: string;
  readonly container: string | null;
  readonly name: string | null;
}

export interface GuardedResource extends Resource {
  /** The container's metadata, which includes its ACLs. Empty if the container does not exist. */
  readonly headers: Headers;
  /** In a virtual container, where neither ACLs nor temporary URLs apply. */
  readonly isVirtual: boolean;
}

/** `owner` and `granted` allow the action: the first by the user's role, the second by an ACL or a temporary URL. */
export type Verdict = 'owner' | 'granted' | 'forbidden' | 'unauthenticated';

export function authorize(principal: Principal, action: Action, resource: GuardedResource): Verdict {
  const { identity, temporaryUrl, referer } = principal;
  const { account, container, name, headers, isVirtual } = resource;
  if (temporaryUrl !== null && !isVirtual) {
    if (action === 'administer') return 'forbidden';
    const isInScope = temporaryUrl.account === account && (temporaryUrl.container ?? container) === container;
    return isInScope && name !== null ? 'granted' : 'unauthenticated';
  }
  if (identity?.isOperator || (identity?.account === account && !identity.isMember)) return 'owner';
  const denied = identity === null ? 'unauthenticated' : 'forbidden';
  if (isVirtual || action === 'administer' || container === null || (name === null && action === 'write'))
    return denied;
  const acl = aclOf(headers, action);
  if (identity !== null && namesUser(acl, identity)) return 'granted';
  const isPublic = action === 'read' && allowsReferrer(acl, referer) && (name !== null || acl.includes('.rlistings'));
  return isPublic ? 'granted' : denied;
}
