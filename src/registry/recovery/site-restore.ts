/** The record of the last site restore. Until the operator confirms it, nothing restored may delete data. */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { tokenCommands, tokenRecord } from '../accounts/tokens.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { checkTime } from '../names.ts';
import { type Frozen, time } from '../records.ts';

/** Twice the number of tokens that a cluster can have. The oldest ids are dropped. */
const MAX_IDS = 2000;

const withIds = (ids: readonly string[], added: readonly string[]) => [...new Set([...ids, ...added])].slice(-MAX_IDS);

export const siteRestoreRecord = z.strictObject({
  startedAt: time,
  /** The backed-up cluster. */
  clusterId: z.string(),
  /** The restore has ended without a failure or a conflict. */
  isComplete: z.boolean(),
  isConfirmed: z.boolean(),
  /** The paused schedules that the confirmation resumes. */
  scheduleIds: z.array(z.string()),
  /** The tokens that any restore has returned. None returns twice, so a repeated restore undoes no revocation. */
  tokenIds: z.array(z.string()),
  /** The clusters that the operator has declared lost. Restored schedules prune the backups of no other one. */
  adoptedClusterIds: z.array(z.string()),
});

export type SiteRestore = Frozen<z.output<typeof siteRestoreRecord>>;

export const siteRestoreCommands = {
  beginSiteRestore: command(
    { startedAt: time, clusterId: z.string(), scheduleIds: z.array(z.string()) },
    siteRestoreRecord,
    (state, { startedAt, clusterId, scheduleIds: added }) => {
      checkTime(startedAt);
      const { scheduleIds = [], tokenIds = [], adoptedClusterIds = [] } = state.siteRestore ?? {};
      return state.putSiteRestore({
        startedAt,
        clusterId,
        isComplete: false,
        isConfirmed: false,
        scheduleIds: withIds(scheduleIds, added),
        tokenIds,
        // The backups of this cluster are needed again.
        adoptedClusterIds: adoptedClusterIds.filter((id) => id !== clusterId),
      });
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Returns null for a token that was restored before. */
  restoreToken: command(
    { token: tokenRecord },
    tokenRecord.nullable(),
    (state, { token }, term) => {
      const restore = state.siteRestore;
      if (restore === null) throw refusal('conflict', 'no site restore has begun');
      if (restore.tokenIds.includes(token.tokenId)) return null;
      tokenCommands.createToken.execute(state, { token }, term);
      state.putSiteRestore({ ...restore, tokenIds: withIds(restore.tokenIds, [token.tokenId]) });
      return token;
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Has no effect if another restore has begun since, which may have another source. */
  completeSiteRestore: command(
    { startedAt: time },
    siteRestoreRecord,
    (state, { startedAt }) => {
      const restore = state.siteRestore;
      if (restore === null) throw refusal('conflict', 'no site restore has begun');
      if (restore.isComplete || restore.startedAt !== startedAt) return restore;
      return state.putSiteRestore({ ...restore, isComplete: true });
    },
    PAST_FEATURES.siteBackups,
  ),

  /** Names the restore by its start, so that an entry that commits late never confirms a later one. */
  confirmSiteRestore: command(
    { startedAt: time, adoptBackups: z.boolean() },
    siteRestoreRecord,
    (state, { startedAt, adoptBackups }) => {
      const restore = state.siteRestore;
      if (restore?.startedAt !== startedAt)
        throw refusal('conflict', 'another site restore has begun', 'check its result, and confirm again');
      const adoptedClusterIds = withIds(restore.adoptedClusterIds, adoptBackups ? [restore.clusterId] : []);
      if (restore.isConfirmed && adoptedClusterIds.at(-1) === restore.adoptedClusterIds.at(-1)) return restore;
      return state.putSiteRestore({ ...restore, isConfirmed: true, scheduleIds: [], adoptedClusterIds });
    },
    PAST_FEATURES.siteBackups,
  ),
};
