/**
 * Keeps a request of a leaked key from creating access after `account reset`, however long it is delayed (ADR 58). The
 * reset ends the keys, then marks the account, then removes what exists. A request reads the mark, then confirms its
 * key, then commits only if the mark is the same. It therefore either precedes the removal, or is refused.
 */
import { TEMPORARY_URL_KEY } from '../auth/acl.ts';
import type { Headers } from '../core/records.ts';
import type { AccessFence } from '../sharing/calls.ts';
import { currentIdentity, type RequestContext } from './context.ts';
import { ObjectError } from './types.ts';

/** Only superusers create access outside their own account, and a reset does not end their keys. */
export async function accessFence(context: RequestContext): Promise<AccessFence> {
  const { core, principal } = context;
  const { identity } = principal;
  if (identity === null || identity.isOperator) return {};
  const { account } = await core.index.look({ account: identity.account, container: null, name: null });
  if ((await currentIdentity(context)) === null) throw new ObjectError('revoked', identity.account);
  return { afterResetAtMs: account?.accessResetAtMs ?? 0 };
}

export async function fenceOfHeaders(context: RequestContext, headers: Headers): Promise<AccessFence> {
  const setsKey = Object.entries(headers).some(([name, value]) => value !== '' && TEMPORARY_URL_KEY.test(name));
  return setsKey ? accessFence(context) : {};
}
