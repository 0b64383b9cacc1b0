/** Rebuilds what derives from old versions: the history of each name, and their part of the counts. */
import { type ByteString, toBytes } from '../../mapper/index.ts';
import { usesLock } from '../core/locks.ts';
import { numberOf } from '../core/versions.ts';
import { historyEntry, NO_HISTORY, type VersionHistory } from '../version-codec.ts';
import { pathOf, type SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

interface Surveyed {
  readonly names: readonly ByteString[];
  stored: VersionHistory;
  actual: VersionHistory;
}

/**
 * If the current object of a name is lost, no old version takes its place: a client must not get older content
 * without asking for it.
 */
export function historiesStep({ records, findings }: StepContext): RebuildStep {
  const pending: Surveyed[] = [];
  const compare = async (count: number) => {
    for (const { names, stored, actual: found } of pending.splice(0, count)) {
      const actual = found.marker !== 0 && (await records.get('o', names)) !== null ? { ...found, marker: 0 } : found;
      const { count, marker, nullVersion } = actual;
      if (stored.count === count && stored.marker === marker && stored.nullVersion === nullVersion) continue;
      const problem = `the version history of ${pathOf(`v${names.join('\0')}`)} does not match its versions`;
      const key = `v${names.join('\0')}\0`;
      if (count === 0) findings.remove(key, problem);
      else findings.put(historyEntry(toBytes(key), actual), problem);
    }
  };
  return {
    visit({ kind, names, value }) {
      if (kind !== 'v') return;
      if (!pending.at(-1)?.names.every((name, part) => name === names[part]))
        pending.push({ names: names.slice(0, 3), stored: NO_HISTORY, actual: NO_HISTORY });
      const surveyed = pending.at(-1)!;
      if ('count' in value) surveyed.stored = value;
      else {
        const { count, marker, nullVersion } = surveyed.actual;
        surveyed.actual = {
          count: count + 1,
          marker: count === 0 && value.isMarker ? numberOf(value) : marker,
          nullVersion: value.isVersioned ? nullVersion : numberOf(value),
        };
      }
    },
    // More versions may follow for the last name.
    catchUp: () => compare(pending.length - 1),
    finish: () => compare(pending.length),
  };
}

export interface VersionTotals {
  /** The key of the container. */
  readonly key: ByteString;
  versions: number;
  versionBytes: number;
  lastVersion: number;
  /** Whether the container must have had versioning. */
  isVersioned: boolean;
  /** Whether the container must have had object lock. */
  hasLocks: boolean;
  /** The best estimate of its creation time. */
  oldestMs: number;
}

/** Yields the totals of each container that has old versions, in key order. */
export async function* versionTotals(records: SurvivingRecords): AsyncGenerator<VersionTotals, void> {
  let totals: VersionTotals | null = null;
  for await (const { names, value } of records.all('v')) {
    if ('count' in value) continue;
    const key = `c${names[0]}\0${names[1]}`;
    if (totals !== null && totals.key !== key) {
      yield totals;
      totals = null;
    }
    totals ??= {
      key,
      versions: 0,
      versionBytes: 0,
      lastVersion: 0,
      isVersioned: true,
      hasLocks: false,
      oldestMs: value.modifiedAtMs,
    };
    totals.hasLocks ||= usesLock(value.attributes);
    totals.versions++;
    totals.versionBytes += value.size;
    totals.lastVersion = Math.max(totals.lastVersion, value.version ?? 0);
    totals.oldestMs = Math.min(totals.oldestMs, value.modifiedAtMs);
  }
  if (totals !== null) yield totals;
}

/** `names` begin with an account, a container, a name and an upload id. */
export async function isOldVersion(records: SurvivingRecords, names: readonly ByteString[]): Promise<boolean> {
  for await (const { value } of records.all('v', `${names.slice(0, 3).join('\0')}\0`))
    if ('upload' in value && value.upload === names[3]) return true;
  return false;
}
