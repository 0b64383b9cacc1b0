/** Finds the policy that applies to a request. */
import { BoundedMap } from '../../base/index.ts';
import type { Resource } from '../auth/authorize.ts';
import { readConfiguration } from '../buckets/configuration-cache.ts';
import type { ObjectCalls, StatResult } from '../calls.ts';
import type { Lookup } from '../policy/decision.ts';
import { parseStoredPolicy } from '../policy/stored.ts';
import { cacheKeyOf } from '../request-calls.ts';

const MAX_REMEMBERED = 10_000;

export const hasPolicy = ({ container }: StatResult): boolean => container?.configurations?.policy !== undefined;

/** Fails with `corrupt` if the policy is lost, because it may have had a Deny. */
export async function withPolicy(index: ObjectCalls, { account, container }: Resource, found: StatResult) {
  const place = { account, container: container ?? '' };
  const policy = await readConfiguration({ index }, place, found.container, 'policy', parseStoredPolicy);
  return (policy === null ? found : { ...found, policy }) as Lookup;
}

/**
 * The containers in which a gateway has found a policy after an upload without a lookup. The commit of each further
 * such upload would be refused too. This is only a hint.
 */
const guarded = new WeakMap<object, BoundedMap<string, true>>();

export const isKnownToHavePolicy = (index: ObjectCalls, { account, container }: Resource): boolean =>
  guarded.get(cacheKeyOf(index))?.has(`${account}/${container}`) ?? false;

export function rememberPolicy(index: ObjectCalls, { account, container }: Resource, isPresent: boolean): void {
  const known = guarded.get(cacheKeyOf(index)) ?? new BoundedMap<string, true>(MAX_REMEMBERED);
  guarded.set(cacheKeyOf(index), known);
  if (isPresent) known.set(`${account}/${container}`, true);
  else known.delete(`${account}/${container}`);
}
