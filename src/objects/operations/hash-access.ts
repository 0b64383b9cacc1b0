/** Decides whether a hashmap may take blocks from all objects of the client's account. */
import { ArchipelagoError } from '../../base/index.ts';
import { LISTED_AT_ONCE } from '../calls.ts';
import type { ContainerRecord } from '../core/records.ts';
import { containerRecordsIn } from '../packed-list.ts';
import { forPrefix } from '../policy/prefixes.ts';
import { confinedBucket } from '../policy/restrictions.ts';
import type { RequestContext } from './context.ts';
import { allowsEffect } from './effects.ts';
import { withPolicy } from './policy-lookups.ts';

/** The client of an account with more containers posts its blocks. */
const MAX_CONTAINERS = 10_000;

/**
 * Taking a block reads it, and listings disclose hashes. The hash index does not record which objects have a block, so
 * the client must be an owner to whom no policy denies any object or version, with a key for all buckets.
 */
export async function mayUseHashIndex(context: RequestContext): Promise<boolean> {
  const { identity } = context.principal;
  if (identity === null || identity.isMember || confinedBucket(identity) !== null) return false;
  const { account } = identity;
  for (let [marker, count] = ['', 0]; count < MAX_CONTAINERS; count += LISTED_AT_ONCE) {
    const query = { prefix: '', delimiter: '', endMarker: '', reverse: false, marker, limit: LISTED_AT_ONCE };
    const rows = containerRecordsIn(await context.core.index.containers({ account, query }));
    for (const { name, record } of rows)
      if (record.configurations?.policy && !(await mayReadAll(context, account, name, record))) return false;
    if (rows.length < LISTED_AT_ONCE) return true;
    marker = rows.at(-1)!.name;
  }
  return false;
}

async function mayReadAll(context: RequestContext, account: string, container: string, record: ContainerRecord) {
  const resource = { account, container, name: null };
  try {
    const found = await withPolicy(context.core.index, resource, { account: null, container: record, object: null });
    return allowsEffect(forPrefix({ ...context, resource, found }, ''), 'read-version');
  } catch (error) {
    // A lost policy may have had a Deny, but must not stop uploads to other containers.
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return false;
    throw error;
  }
}
