/** What the merges of one volume need to know about the cluster, and what they ask of it. */
import { supports, type VolumeId } from '../../base/index.ts';
import type { PagedTree } from '../../mapper/index.ts';
import { logOf } from '../../registry/generations.ts';
import { classOf } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';
import type { MergePolicy } from '../serving/merge.ts';
import { type MergeSource, withoutSources } from '../serving/merge-candidates.ts';
import { BaseUsers, type VolumeRecords } from './base-users.ts';
import { findUnwrittenSince, isOverdue } from './unwritten.ts';

/** Merges leave a tenth of the store free, or this much if that is less. */
const MAX_HEADROOM_BYTES = 4 * 2 ** 30;
/** The share of the headroom that stays free even of merges that free space, in case GC has stopped. */
const GUEST_SHARE = 1 / 16;

export const recordsContentRoots = ({ level }: Pick<VolumeContext, 'level'>) =>
  supports(level?.() ?? 0, 'contentRoots');

/** Returns null if merging is disabled. `checkpoint` writes a checkpoint of the volume's map. */
export function createMergePolicy(
  context: VolumeContext,
  records: VolumeRecords,
  id: VolumeId,
  pages: PagedTree,
  checkpoint: () => Promise<unknown>,
): MergePolicy | null {
  const { mergeRateLimiter: rateLimiter, blockStore, registry } = context;
  if (rateLimiter === null) return null;
  const users = new BaseUsers(context, rateLimiter, records, id);
  const className = () => classOf(records.get(id) ?? {});
  /** While merges are postponed, the log of the record whose root the volume still has. */
  let postponedFor: VolumeId | null = null;
  return {
    rateLimiter,
    async select(candidates) {
      const selected = await users.findUnshared(withoutSources(candidates, (source) => isDamaged(context, source)));
      if (recordsContentRoots(context)) return selected;
      const volume = records.get(id);
      const since = selected.length > 0 && volume ? findUnwrittenSince(records, volume, pages) : null;
      if (since === null || (since.kind === 'snapshot' && selected.some(isOverdue))) return selected;
      postponedFor = logOf(since);
      return [];
    },
    forgetUser: (log) => users.forget(log) || log === postponedFor,
    endPostponement() {
      const wasPostponed = postponedFor !== null;
      postponedFor = null;
      return wasPostponed;
    },
    hasSpaceFor: (bytes) => hasSpaceFor(context, className(), bytes),
    async scarceSpace() {
      const { kind, usedBytes, availableBytes } = await blockStore.status(className());
      const freeBytes = availableBytes ?? 0;
      const budgetBytes = (freeBytes - GUEST_SHARE * headroomOf(usedBytes + freeBytes)) / 2;
      return { budgetBytes, countsHoles: kind === 'rados' };
    },
    async releaseBases(isUrgent) {
      // GC keeps every block object that the journal mentions.
      await checkpoint();
      if (isUrgent) await registry.propose<'requestCollection'>({ type: 'requestCollection' });
    },
  };
}

/**
 * The policy for a clone whose origin is about to be removed. It reads no other map: where one keeps a source, the
 * merge costs at most as much space as the clone has overwritten. The caller limits the time, instead of a rate.
 */
export function createSuccessorPolicy(
  context: Pick<VolumeContext, 'blockStore' | 'isOnDamageRecord'>,
  className: string,
): MergePolicy {
  const proceed = () => Promise.resolve();
  return {
    rateLimiter: { take: proceed, pause: proceed },
    select: async (candidates) =>
      withoutSources(candidates, (source) => !source.isMostlyDead || isDamaged(context, source)),
    forgetUser: () => false,
    hasSpaceFor: (bytes) => hasSpaceFor(context, className, bytes),
    // The removal of the origin releases them.
    releaseBases: proceed,
  };
}

/** A merge would copy the damage, and drop the reference through which the scrub finds the volume. */
function isDamaged({ isOnDamageRecord }: Pick<VolumeContext, 'isOnDamageRecord'>, source: MergeSource): boolean {
  return isOnDamageRecord?.(source) === true;
}

async function hasSpaceFor(
  { blockStore }: Pick<VolumeContext, 'blockStore'>,
  className: string,
  bytes: number,
): Promise<boolean> {
  const { usedBytes, availableBytes } = await blockStore.status(className);
  if (availableBytes === null) return true;
  return availableBytes - bytes >= headroomOf(usedBytes + availableBytes);
}

function headroomOf(totalBytes: number): number {
  return Math.min(totalBytes / 10, MAX_HEADROOM_BYTES);
}
