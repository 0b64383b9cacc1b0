/** Reports where the dates in a target contradict its timeline, or are all that orders it. */
import { ArchipelagoError } from '../../base/index.ts';
import type { TargetContext } from '../context.ts';
import { type Header, readHeader } from '../manifest.ts';
import { hasCode, isUnreadable } from '../target/errors.ts';
import { MANIFESTS } from '../target/format.ts';
import type { Target } from '../target/target.ts';
import { CLOCK_TOLERANCE_MS, runIdOf, type Timeline } from './timeline.ts';

/** Between hosts of different sites. */
const MAX_SKEW_MS = 3_600_000;
/** S3 truncates times to seconds. */
const FILE_TIME_MS = 1000;
/** One nightly run, which an interruption can cost too. */
const MAX_FALLBACK_MS = 36 * 3_600_000;

const nameOf = (header: Header) => (header.part === 'catalog' ? `run ${runIdOf(header)}` : `backup ${header.id}`);

export const describeDated = (header: Header) => `${nameOf(header)} of ${header.snapshotAt}`;

export const isFuture = (time: string, nowMs: number) => Date.parse(time) > nowMs + MAX_SKEW_MS;

/** Returns true if only the operator may prefer `chosen`. Dates in the wrong order leave the distance unknown. */
export const isFarBehind = (chosen: Header, newer: Header) =>
  Math.abs(Date.parse(newer.snapshotAt) - Date.parse(chosen.snapshotAt)) > MAX_FALLBACK_MS;

/** Returns a warning unless the last of these ordered manifests of one cluster also has the latest date. */
export function warnOfDates(ordered: readonly Header[]): string[] {
  const last = ordered.at(-1);
  if (last === undefined) return [];
  // A restore gives an old snapshot a new id, which version 0.5.0 did not record.
  const mayBeRestored = last.nextVolumeId === undefined && last.snapshotName && last.settings?.restoredFrom;
  const limitMs = Date.parse(last.snapshotAt) + (mayBeRestored ? 0 : CLOCK_TOLERANCE_MS);
  const misdated = ordered.findLast(({ snapshotAt }) => Date.parse(snapshotAt) > limitMs);
  if (misdated === undefined) return [];
  const order = `${describeDated(last)} counts as newer than ${describeDated(misdated)}`;
  const cause = mayBeRestored
    ? 'its snapshot may be an older one that was restored, so choose a backup by its id'
    : 'a clock was wrong, unless the cluster was rolled back between them';
  return [`${last.nextVolumeId === undefined ? 'the order is in doubt: ' : ''}${order}; ${cause}`];
}

/** Given one catalog of each run in order, throws if only a wrong date makes the last one the newest. */
export async function checkNewestRun(
  catalogs: readonly Header[],
  timeline: Timeline,
  acceptsLoss: boolean,
  { target, clock }: TargetContext,
): Promise<string[]> {
  const last = catalogs.at(-1);
  const rivals = catalogs.slice(0, -1).filter((each) => !timeline.isPlaced(each) || !timeline.isPlaced(last!));
  if (last === undefined || rivals.length === 0) return [];
  const writtenMs = (await writtenMsOf(target, last.id)) ?? Infinity;
  const doubt = 'the order of the runs is in doubt, because an older version has recorded only their dates';
  if (isFuture(last.createdAt, Math.min(clock.wallMs(), writtenMs))) {
    const message = `${doubt}, and ${describeDated(last)} is dated in the future`;
    if (acceptsLoss) return [message];
    throw new ArchipelagoError('conflict', message, {
      hint: `choose one with --run; the next by date is ${describeDated(catalogs.at(-2)!)}`,
    });
  }
  for (const rival of rivals)
    if (((await writtenMsOf(target, rival.id)) ?? 0) > writtenMs + FILE_TIME_MS)
      return [`${doubt}: ${describeDated(rival)} was written or copied after ${describeDated(last)}; see --run`];
  return [];
}

/** Returns true if the file of an unreadable manifest is older than `known`, also by the clock of the target. */
export async function predates(target: Target, id: string, known: Header): Promise<boolean> {
  const writtenMs = (await writtenMsOf(target, id)) ?? Infinity;
  const knownMs = Math.min(Date.parse(known.snapshotAt), (await writtenMsOf(target, known.id)) ?? 0);
  return writtenMs + FILE_TIME_MS < knownMs;
}

/** Throws if a manifest without a readable header may be newer than `known`. */
export async function refuseUnknown(
  unreadable: readonly { readonly id: string }[],
  known: Header | undefined,
  { target }: TargetContext,
): Promise<void> {
  for (const { id } of unreadable) {
    try {
      // An unfinished backup has a header, and counts as none.
      await readHeader(target, id);
    } catch (error) {
      if (!isUnreadable(error) && !hasCode(error, 'io-error')) throw error;
      if (known && (await predates(target, id, known))) continue;
      const message = `${error.message}; it may be the newest catalog or backup, and record revocations`;
      throw new ArchipelagoError(error.code, message, {
        hint: 'add --i-accept-loss to restore without it, and then review the restored keys and grants',
      });
    }
  }
}

const writtenMsOf = async (target: Target, id: string) => (await target.stat(`${MANIFESTS}/${id}`))?.modifiedAtMs;
