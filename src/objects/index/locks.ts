/** Object lock at the owner of the object index, whose wall clock decides when a retention ends. */
import type { Table } from '../../mapper/index.ts';
import type { Refusal } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { containerKey, objectsOf, prefixEnd } from '../core/keys.ts';
import { activeRetention, defaultRetentionAt, isLocked, usesLock } from '../core/locks.ts';
import { isManifest } from '../core/manifests.ts';
import type { ContainerRecord, ObjectRecord } from '../core/records.ts';
import { objectOf } from '../object-codec.ts';
import { oldVersionOf, VERSIONS } from '../version-codec.ts';
import type { Step } from './step.ts';

const SURVEYED_AT_ONCE = 500;

interface LockTotals {
  readonly versions: number;
  /** The number of `versions` that have a legal hold. */
  readonly legalHolds: number;
  /** The end of the longest retention, or 0. */
  readonly untilMs: number;
}

export interface LockCalls {
  /** Counts the locked versions in one page of a container. `next` is the `from` of the next page, or null. */
  surveyLocks(request: {
    readonly account: string;
    readonly container: string;
    readonly from?: string;
  }): Promise<LockTotals & { readonly next: string | null }>;
}

/** Returns the reason why a record cannot get a retention or a legal hold, or null if it can. */
export function lockProblem(container: ContainerRecord, record: ObjectRecord): Refusal | null {
  if (container.lock === undefined) return 'no-lock';
  // The content of a manifest is that of its segments, which the lock would not cover.
  return isManifest(record) ? 'lock-on-manifest' : null;
}

/** Gives a new version the container's default retention, unless it has its own. */
export function lockNewVersion(step: Step, container: ContainerRecord, record: ObjectRecord): ObjectRecord {
  const retention = container.lock && defaultRetentionAt(container.lock, record.modifiedAtMs);
  const locked = retention ? { ...record, attributes: { retention, ...record.attributes } } : record;
  const problem = usesLock(locked.attributes) ? lockProblem(container, locked) : null;
  if (problem !== null) step.refuseAtEnd(problem, () => true);
  return locked;
}

/** Scans the current objects, and then the old versions. */
export async function surveyLocks(
  table: Pick<Table, 'get' | 'scan'>,
  wallMs: number,
  { account, container, from }: Parameters<LockCalls['surveyLocks']>[0],
): ReturnType<LockCalls['surveyLocks']> {
  if (containerOf(await table.get(containerKey(account, container)))?.lock === undefined)
    return { versions: 0, legalHolds: 0, untilMs: 0, next: null };
  const current = objectsOf(account, container);
  const old = Buffer.concat([VERSIONS, current.subarray(1)]);
  const start = from === undefined ? current : Buffer.from(from, 'base64');
  const isOld = start[0] === old[0];
  const page = await table.scan({ from: start, to: prefixEnd(isOld ? old : current), limit: SURVEYED_AT_ONCE });
  const locks = page.entries
    .map((entry) => (isOld ? oldVersionOf : objectOf)(entry)?.attributes)
    .filter((attributes) => isLocked(attributes, wallMs));
  const next = page.next ?? (isOld ? null : old);
  return {
    versions: locks.length,
    legalHolds: locks.filter((attributes) => attributes?.hasLegalHold).length,
    untilMs: Math.max(0, ...locks.map((attributes) => activeRetention(attributes, wallMs)?.untilMs ?? 0)),
    next: next && Buffer.from(next).toString('base64'),
  };
}
