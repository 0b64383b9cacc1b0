/** The publication of a snapshot with a token of the admin API. */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { originOf, refusal, volumeOf } from '../lookup.ts';
import { objectIndexCommands } from '../object-index.ts';
import { counter, type Frozen, type VolumeRecord, volumeRecord } from '../records.ts';
import type { State } from '../state.ts';
import { isPublishable } from '../volumes/tenant-data.ts';
import { isAccountOpen } from './suspensions.ts';

const publisher = z.strictObject({ tokenId: z.string(), account: z.string(), bucket: z.string() });

/** A token, and the bucket in which it publishes. */
export type Publisher = Frozen<z.output<typeof publisher>>;

export const publishingCommands = {
  /**
   * Like `keepSnapshot`, if the token may still publish the snapshot. The request may have waited for a takeover of the
   * object index, so only the log can order it with a revocation. `atMs` is the wall clock, for the token's expiry.
   */
  keepPublishedSnapshot: command(
    { ...objectIndexCommands.keepSnapshot.fields, publisher, atMs: counter },
    volumeRecord,
    (state, { publisher, atMs, ...keep }, term) => {
      if (!mayPublish(state, publisher, volumeOf(state, keep.snapshotId).record, atMs))
        throw refusal('forbidden', 'the token may no longer publish the snapshot');
      return objectIndexCommands.keepSnapshot.execute(state, keep, term);
    },
    PAST_FEATURES.tokenBuckets,
  ),
};

function mayPublish(state: State, { tokenId, account, bucket }: Publisher, snapshot: VolumeRecord, atMs: number) {
  const token = state.token(tokenId);
  if (token === undefined || (token.expiresAtMs ?? Infinity) <= atMs) return false;
  if (token.role === 'admin') return true;
  const listed = token.buckets?.find((each) => each.account === account && each.bucket === bucket);
  if (!token.mayPublish || listed === undefined) return false;
  return (
    listed.accountId === state.accounts.get(account)?.accountId &&
    isAccountOpen(state.usersOf(account)) &&
    isPublishable(snapshot, originOf(state, snapshot), account)
  );
}
