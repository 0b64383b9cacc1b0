/** Reads a stored log by the rules that owners and garbage collection share. */
import { ArchipelagoError, type Epoch, hex16, type VolumeId } from '../base/index.ts';
import type { VolumeLog } from '../blocker/index.ts';
import type { ExpectedLog } from '../registry/index.ts';
import { decodeHeader } from './core/header.ts';
import { decodeSegments, type Replay } from './core/replay.ts';
import { newestEpoch } from './core/segment.ts';

/** No journal is written under this boot id, so only frames that a sync marker covers are valid. */
const ENDED_BOOT = '';

export interface LogRules {
  readonly volume: VolumeId;
  readonly bootId: string;
  /** The reader's epoch, if it is the owner. */
  readonly epoch?: Epoch;
  /** True for the object index: the data that a record refers to was durable before the record was written. */
  readonly isSelfContained: boolean;
  /** See `VolumeStore.isExact`. */
  readonly isExact?: boolean;
  readonly expected: ExpectedLog | null;
}

type StoredLog = Pick<VolumeLog, 'header' | 'segments' | 'isCacheLost'>;

interface DecodedLog {
  readonly checkpoint: ReturnType<typeof decodeHeader> | null;
  readonly replay: Replay;
}

/**
 * Returns true if the unsynced tail of the journal may have gaps, as after a power failure: the page cache is lost, or
 * the disk failed and no owner has written since.
 */
export function mayHaveGaps(
  { isCacheLost, lost, segments }: Pick<VolumeLog, 'isCacheLost' | 'lost' | 'segments'>,
  volume: VolumeId,
): boolean {
  return isCacheLost === true || (lost != null && (newestEpoch(segments, volume) ?? 0) <= lost.epoch);
}

/** A takeover creates an empty log in the place of a missing one, and on RADOS it stays after a refused open. */
export function isEmptyLog({ header, segments }: StoredLog): boolean {
  return header === null && segments.every(({ bytes }) => bytes.byteLength === 0);
}

/** Throws `corrupt` or `unsupported-version`. */
export function decodeLog({ header, segments, isCacheLost }: StoredLog, { expected, ...rules }: LogRules): DecodedLog {
  const checkpoint = header === null ? null : decodeHeader(header, rules.volume);
  const fromSegment = checkpoint?.header.segment ?? 0;
  const replay = decodeSegments(segments, {
    ...rules,
    fromSegment,
    bootId: isCacheLost === true ? ENDED_BOOT : rules.bootId,
  });
  const problem =
    expected === null
      ? null
      : (shortfall({ checkpoint, replay }, expected) ?? lostStart({ checkpoint, replay }, segments));
  if (problem === null) return { checkpoint, replay };
  const isEmpty = isEmptyLog({ header, segments });
  throw new ArchipelagoError(
    'corrupt',
    `log ${hex16(rules.volume)} ${isEmpty ? 'is missing from the store' : problem}`,
    {
      hint: 'put its header and journal back into the store; see "Damaged map" in docs/guides/disaster-recovery.md',
    },
  );
}

/**
 * Returns the `corrupt` error with which an owner would reject the log, or null. `log` is null if the store has none.
 */
export function damageOf(log: Omit<VolumeLog, 'epoch'> | null, rules: LogRules): ArchipelagoError | null {
  try {
    decodeLog(
      log === null ? { header: null, segments: [] } : { ...log, isCacheLost: mayHaveGaps(log, rules.volume) },
      rules,
    );
    return null;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return error;
    throw error;
  }
}

function shortfall({ checkpoint, replay }: DecodedLog, expected: ExpectedLog): string | null {
  if (expected === 'start') return null;
  if (expected === 'anything') return checkpoint === null && replay.tail === null ? 'has no readable record' : null;
  if (expected === 'checkpoint') return checkpoint === null ? 'has lost its header' : null;
  const { segment, length } = expected;
  if (checkpoint !== null && checkpoint.header.segment > segment) return null;
  const found = replay.lengths.get(segment) ?? 0;
  if (found >= length) return null;
  const what = `has ${found} readable bytes in journal segment ${hex16(segment)}, of which ${length} were durable`;
  return checkpoint === null ? `has no header, and ${what}` : what;
}

/**
 * Detects lost segments at the start of a journal. A journal starts at the segment that its header points to, or at 0.
 * It starts later only after a void segment, which is kept until the next checkpoint. The segments alone cannot show
 * the loss, because the first one after a clean release has no predecessor.
 */
function lostStart({ checkpoint, replay }: DecodedLog, segments: StoredLog['segments']): string | null {
  const [first = 0] = replay.lengths.keys();
  if (first <= (checkpoint?.header.segment ?? 0) || segments.some(({ number }) => number === first - 1)) return null;
  return checkpoint === null
    ? 'has lost its header'
    : `has an outdated header, or has lost the journal segments before ${hex16(first)}`;
}
