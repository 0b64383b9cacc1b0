/** The record of the last site restore. Until the operator confirms it, nothing restored may delete data. */
import { z } from 'zod';
import { FEATURES } from '../base/index.ts';
import { command } from './command.ts';
import { refusal } from './lookup.ts';
import { checkTime } from './names.ts';
import { type Frozen, time } from './records.ts';
import { tokenCommands, tokenRecord } from './tokens.ts';

/** Twice the number of tokens that a cluster can have. The oldest ids are dropped. */
const MAX_IDS = 2000;

export const siteRestoreRecord = z.strictObject({
  startedAt: time,
  /** The restore has ended without a failure or a conflict. */
  isComplete: z.boolean(),
  isConfirmed: z.boolean(),
  /** The paused schedules that the confirmation resumes. */
  scheduleIds: z.array(z.string()),
  /** The tokens that any restore has returned. None returns twice, so a repeated restore undoes no revocation. */
  tokenIds: z.array(z.string()),
});

export type SiteRestore = Frozen<z.output<typeof siteRestoreRecord>>;

export const siteRestoreCommands = {
  beginSiteRestore: command(
    { startedAt: time, scheduleIds: z.array(z.string()) },
    siteRestoreRecord,
    (state, { startedAt, scheduleIds: added }) => {
      checkTime(startedAt);
      const { scheduleIds: earlier = [], tokenIds = [] } = state.siteRestore ?? {};
      const scheduleIds = [...new Set([...earlier, ...added])].slice(-MAX_IDS);
      return state.putSiteRestore({ startedAt, isComplete: false, isConfirmed: false, scheduleIds, tokenIds });
    },
    FEATURES.siteBackups,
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
      state.putSiteRestore({ ...restore, tokenIds: [...restore.tokenIds, token.tokenId].slice(-MAX_IDS) });
      return token;
    },
    FEATURES.siteBackups,
  ),

  completeSiteRestore: command(
    {},
    siteRestoreRecord,
    (state) => {
      const restore = state.siteRestore;
      if (restore === null) throw refusal('conflict', 'no site restore has begun');
      return restore.isComplete ? restore : state.putSiteRestore({ ...restore, isComplete: true });
    },
    FEATURES.siteBackups,
  ),

  /** Names the restore by its start, so that an entry that commits late never confirms a later one. */
  confirmSiteRestore: command(
    { startedAt: time },
    siteRestoreRecord,
    (state, { startedAt }) => {
      const restore = state.siteRestore;
      if (restore?.startedAt !== startedAt)
        throw refusal('conflict', 'another site restore has begun', 'check its result, and confirm again');
      return restore.isConfirmed ? restore : state.putSiteRestore({ ...restore, isConfirmed: true, scheduleIds: [] });
    },
    FEATURES.siteBackups,
  ),
};
